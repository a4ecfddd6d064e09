package chat

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/post"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/secret"
)

var formats = map[string]Format{"slack": Slack, "teams": Teams, "google-chat": GoogleChat}

const ownText = `domains: {example.com: {account: inside}}
providers: {mimecast: {support: "https://support.mimecast.com/case?id=7, or +1 555 0100"}}`

// newRoom returns a room whose webhook is h.
func newRoom(t *testing.T, format Format, h http.HandlerFunc) *Room {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)

	to := post.Config{
		URL:   secret.New(server.URL + "/v1/spaces/AAAA/messages?key=planted-key&token=planted-token"),
		Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
	}
	room, err := New(Config{Name: "room", Format: format, Post: to, OwnNames: FindNames(ownText)})
	if err != nil {
		t.Fatal(err)
	}
	return room
}

// googleChat is a stand-in for a space's webhook. Like that, it refuses an unknown field, an empty message, one of more
// than 32,000 bytes, and a request without its key and token.
func googleChat(texts *[]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var message struct {
			Text string `json:"text"`
		}
		in := json.NewDecoder(http.MaxBytesReader(w, r.Body, 32_000))
		in.DisallowUnknownFields()

		switch err := in.Decode(&message); {
		case r.URL.Query().Get("key") == "" || r.URL.Query().Get("token") == "":
			http.Error(w, `{"error": {"code": 401, "status": "UNAUTHENTICATED"}}`, http.StatusUnauthorized)
		case err != nil || message.Text == "" || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json"):
			http.Error(w, `{"error": {"code": 400, "status": "INVALID_ARGUMENT"}}`, http.StatusBadRequest)
		default:
			*texts = append(*texts, message.Text)
			io.WriteString(w, `{"name": "spaces/AAAA/messages/1"}`)
		}
	}
}

func TestGoogleChatTakesOnlyItsOwnFormat(t *testing.T) {
	var texts []string
	e := notify.Event{Action: store.Trigger, Title: "Outage", Summary: "example.com is stuck", Body: []string{"One.", "Two."}}
	e.Links = notify.StatusLinks("https://status.example.net", "")

	err := newRoom(t, Slack, googleChat(&texts)).Send(t.Context(), e)
	if refusal, _ := errors.AsType[*notify.Error](err); refusal == nil || !refusal.Permanent {
		t.Errorf("Slack's format gets %v, want a permanent refusal", err)
	}

	room := newRoom(t, GoogleChat, googleChat(&texts))
	want := []string{"*Outage*\nexample.com is stuck\n\nOne.\nTwo.\n<https://status.example.net/|Status page>"}
	if err := room.Send(t.Context(), e); err != nil || !slices.Equal(texts, want) {
		t.Errorf("the space shows %q (%v), want %q", texts, err, want)
	}

	long := strings.Repeat("&", 50_000) // six bytes each in JSON
	e.Title, e.Summary, e.Body = long, long, []string{long, long}
	if err := room.Send(t.Context(), e); err != nil || !strings.HasSuffix(texts[1], "|Status page>") {
		t.Errorf("a long message gets %v, want it accepted with its link", err)
	}
}

func TestA503IsARefusal(t *testing.T) {
	for name, format := range formats {
		for status, isRefusal := range map[int]bool{503: true, 429: true, 500: false, 502: false, 504: false} {
			room := newRoom(t, format, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
			failure, _ := errors.AsType[*notify.Error](room.Send(t.Context(), notify.Event{}))
			if failure == nil || failure.Rejected != isRefusal || failure.Permanent {
				t.Errorf("%s, status %d: %+v, want a temporary error with Rejected: %v", name, status, failure, isRefusal)
			}
		}
	}
}

func TestDefang(t *testing.T) {
	own := FindNames(ownText)
	for _, text := range []string{
		"Mail to example.com is stuck. The reply is 451 4.3.0, after 0.1 s.",
		"The password of canary@Example.com, in mailquorum.yaml. Run `mailquorum silence example.com-inbound --for 2h`.",
		"Support of Mimecast: https://support.mimecast.com/case?id=7, or +1 555 0100.",
	} {
		if got := own.defang(text); got != text {
			t.Errorf("our own text %q became %q", text, got)
		}
	}

	for text, want := range map[string]string{
		"see https://evil.test/a.b?c=d.":            "see https[:]//evil[.]test/a[.]b?c=d.",
		"see https://support.mimecast.com@evil.com": "see https[:]//support[.]mimecast[.]com[@]evil[.]com",
		"evil.xn--p1ai/a, 8.8.8.8/x and 8.8.8.8:25": "evil[.]xn--p1ai/a, 8[.]8[.]8[.]8/x and 8.8.8.8:25",
		"postmaster@ample.com":                      "postmaster[@]ample[.]com",
		"example.com.evil.co.uk/login":              "example[.]com[.]evil[.]co[.]uk/login",
		"WWW.evil.test and пример.рф":               "WWW[.]evil[.]test and пример[.]рф",
		"@channel, x@everyone, @here.":              "[@]channel, x[@]everyone, [@]here.",
		"[click](/logout) @(x)":                     "[click] (/logout) [@] (x)",
	} {
		if got := own.defang(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

// live matches what Slack, Mattermost, Discord or Google Chat would show as a link or a mention.
var live = regexp.MustCompile(`://|www\.|evil\.com|@(channel|everyone|here|U1|&1)|\]\(`)

func TestAServersReplyIsNoLinkAndNoMention(t *testing.T) {
	const reply = "550 <!channel> <@U1> <@&1> <users/all> @channel @everyone @here <https://evil.com|pay> " +
		"[pay](https://evil.com) [pay](//evil.com) www.evil.com evil.com/pay mailto:a@evil.com"
	body := []string{reply}

	for name, format := range formats {
		var request any
		room := newRoom(t, format, func(_ http.ResponseWriter, r *http.Request) { json.NewDecoder(r.Body).Decode(&request) })
		if err := room.Send(t.Context(), notify.Event{Title: reply, Summary: reply, Body: body}); err != nil {
			t.Fatal(err)
		}

		texts := findTexts(request)
		hasMarkup := name != "teams" && strings.ContainsAny(texts, "<>") // a TextRun of Teams knows no markup
		if found := live.FindString(texts); found != "" || hasMarkup || !strings.Contains(texts, "550") {
			t.Errorf("%s would act on %q in:\n%s", name, found, texts)
		}
	}
	if body[0] != reply {
		t.Error("the event has changed for the other destinations")
	}
}

// findTexts returns the values of all fields "text" and "fallback" in decoded JSON.
func findTexts(value any) (texts string) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			texts += findTexts(item)
		}
	case map[string]any:
		for key, item := range v {
			if s, ok := item.(string); ok && (key == "text" || key == "fallback") {
				texts += s + "\n"
			}
			texts += findTexts(item)
		}
	}
	return texts
}

func TestBadNewsIsNotGreen(t *testing.T) {
	for green, format := range map[string]Format{`"good"`: Slack, `"Good"`: Teams} {
		for _, isBad := range []bool{false, true} {
			body, err := json.Marshal(format(notify.Event{Action: "resolve", Severity: notify.Info, IsBadNews: isBad}))
			if err != nil || strings.Contains(string(body), green) == isBad {
				t.Errorf("bad news: %v, and the message is %s (%v)", isBad, body, err)
			}
		}
	}
}
