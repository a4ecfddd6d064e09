//go:build integration && linux

package integration

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	mqdaemon "mailquorum/daemon"
	"mailquorum/probes"
)

// TestSecretsStayInside plays an outage. Afterwards no secret is in any log, metric, page, answer, trace,
// call, command line or invitation: not as it is, not in base64, not in hexadecimal, not in a URL. Nor is
// a canary's whole tag. Then SIGTERM ends each daemon cleanly.
func TestSecretsStayInside(t *testing.T) {
	t.Parallel()
	const chat = "  room: {type: slack, allow: " + labAllow + "}\nalerts: {" + quickFor + ", page: [on-call, room]}\n"
	c := startCluster(startLab(t, "tenant"), oneRoute+threeRegions+onePager+chat+controls+quickTiming+"log: {level: debug}\n", nil)

	c.set("tenant", "answer", "451 4.3.0 local error in processing")
	c.awaitIncident(firstOutage, "is alerted", isAlerted)
	c.chat.await(t, "451")
	c.traces.await(t, "canary")

	putFile(t, c.path("secrets", "inside"), "wrongMarkerPassword\n")
	if out, errs, code := c.try("apply"); code != 1 || !strings.Contains(out, "auth_failed") {
		t.Errorf("apply of a wrong password: exit code %d\n%s%s", code, out, errs)
	}
	c.findSecrets()

	for region := range c.nodes {
		c.stop(region)
	}
	c.wantNoDamage()
}

func (c *cluster) findSecrets() {
	markers := c.markers()
	places := c.places()
	size := 0
	for where, text := range places {
		size += len(text)
		if tags := probes.FindTags(text, 1); len(tags) > 0 {
			c.Errorf("%s shows the tag %s", where, tags[0])
		}
		for name, forms := range markers {
			for form, marker := range forms {
				if i := strings.Index(text, marker); i >= 0 {
					c.Errorf("%s, %s, is in %s: %q", name, form, where, text[max(0, i-80):min(len(text), i+80)])
				}
			}
		}
	}
	c.Logf("searched %d places of %d kB for %d secrets", len(places), size>>10, len(markers))
}

// forms are the ways in which a secret may be written.
func forms(value string) map[string]string {
	out := map[string]string{"in clear": value, "in hexadecimal": hex.EncodeToString([]byte(value)), "in a URL": url.QueryEscape(value)}
	// Base64 of a longer text has one of three forms, by the secret's place in it; the characters at the
	// ends depend on the surrounding text.
	for shift := range 3 {
		padded := append(make([]byte, shift), value...)
		padded = padded[:len(padded)/3*3]
		from := 0
		if shift > 0 {
			from = 4
		}
		out[fmt.Sprintf("in base64 (%d)", shift)] = base64.StdEncoding.EncodeToString(padded)[from:]
		out[fmt.Sprintf("in base64 of URLs (%d)", shift)] = base64.URLEncoding.EncodeToString(padded)[from:]
	}
	return out
}

// markers are the forms of every secret of the cluster.
func (c *cluster) markers() map[string]map[string]string {
	c.Helper()
	out := map[string]map[string]string{"the wrong password": forms("wrongMarkerPassword"), "the chat's path": forms("chatMarkerPath")}
	for name, value := range c.secrets {
		out["the secret "+name] = forms(value)
	}

	keys := []string{"signing.key"}
	for region := range c.nodes {
		keys = append(keys, region+"/state/node.key")
	}
	for _, name := range keys {
		b := getFile(c.T, c.path(name))
		text := strings.TrimPrefix(strings.TrimSpace(b), "mqkey:")
		seed, err := base64.RawURLEncoding.DecodeString(text)
		if err != nil || len(seed) != 32 {
			c.Fatalf("%s has another format: %v", name, err)
		}
		out["the key in "+name] = forms(string(seed))
		out["the file "+name] = forms(text)
	}
	return out
}

// places are all texts that somebody might read.
func (c *cluster) places() map[string]string {
	c.Helper()
	out := map[string]string{"traces": strings.Join(c.traces.find(), "\n"), "the chat": strings.Join(c.chat.find(), "\n"), "what commands said": strings.Join(c.said, "\n")}
	for i, call := range c.pager.RecordedCalls() {
		out[fmt.Sprint("call ", i, " to PagerDuty")] = string(call.Payload)
	}

	paths := []string{"/", "/metrics", "/debug/routes", "/debug/transcript/mail", "/api/v1/status", "/api/v1/incidents",
		"/incidents/" + firstOutage, "/api/v1/incidents/" + firstOutage, mqdaemon.RegionsPath}
	for region, d := range c.nodes {
		out["the log of "+region] = getFile(c.T, d.log)
		out["the command line of "+region] = getFile(c.T, fmt.Sprintf("/proc/%d/cmdline", d.cmd.Process.Pid))
		out["the invitation of "+region] = getFile(c.T, c.path(region+".join"))

		for _, path := range paths {
			body, err := c.get(region, path)
			if err != nil {
				c.Errorf("%s: %v", region, err)
			}
			out[region+path] = body
		}
		for _, link := range regexp.MustCompile(`/messages/[^"]+`).FindAllString(out[region+"/"], -1) {
			body, err := c.get(region, link)
			if err != nil {
				c.Errorf("%s: %v", region, err)
			}
			out[region+link] = body
		}
	}
	return out
}

// TestForms: a secret is found at any position in a base64 text.
func TestForms(t *testing.T) {
	const value = "secret-agent1?/"
	for _, around := range []string{"", "\x00", "\xff\xff", "abc", "\x00agent1\x00"} {
		for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.RawURLEncoding} {
			text := encoding.EncodeToString([]byte(around + value + around))
			found := false
			for _, marker := range forms(value) {
				found = found || strings.Contains(text, marker)
			}
			if !found {
				t.Errorf("not found in %s", text)
			}
		}
	}
}
