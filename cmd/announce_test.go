package cmd

import (
	"net/http"
	"strings"
	"testing"
)

func TestAnAnnouncementFromInit(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.want(exitOK, h.initLine()+" --no-check")
	h.start()
	h.await("status", "eu")

	h.want(exitUsage, "announce all", "the argument TEXT is missing")
	if code, out := h.try("announce other.test Outlook is down."); code == exitOK || !strings.Contains(out, `there is no domain, service or provider "other.test"`) {
		t.Errorf("%d: %s", code, out)
	}

	for _, readers := range []string{"provider.test", "all"} {
		said := h.want(exitOK, "announce "+readers+" Outlook is down.", "for the users of provider.test.")
		_, end, _ := strings.Cut(strings.TrimSpace(said), "mailquorum ")
		h.await("status", end)
		h.wantAnswer(http.DefaultClient, "http://"+h.listen+"/public/", "", http.StatusOK, "Outlook is down.")
		h.want(exitOK, end, "The announcement was ended.")
		h.want(exitUsage, end, "no current announcement")
	}
}
