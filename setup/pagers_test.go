package setup

import (
	"os"
	"strings"
	"testing"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
)

func TestOnlyASecretThatCameSealedIsSavedWithItsPager(t *testing.T) {
	key := roster.GenerateKey()
	onlyHost := func(string) []roster.PublicKey { return []roster.PublicKey{key.Public()} }
	b := &bundle.Bundle{}
	b.Secrets = must(bundle.Seal(bundle.Secrets{"shared": secret.New(pagerKey)}, onlyHost))

	destination := func(kind config.DestinationType, name, value, token string) config.NodeDestination {
		return config.NodeDestination{
			Destination: config.Destination{Type: kind}, Name: name, Secret: secret.New(value), Token: secret.New(token),
		}
	}
	n := &config.Node{Destinations: []config.NodeDestination{
		destination(config.PagerDuty, "shared", pagerKey, ""),
		destination(config.PagerDuty, "own", "planted-own", ""),
		destination(config.Webhook, "own-token", pagerKey, "planted-own"),
		destination(config.Slack, "room", pagerKey, ""),
	}}

	h := newHost(t)
	pagers := ListPagers(n, b, key)
	if err := h.SavePagers(pagers, key); err != nil {
		t.Fatal(err)
	}
	if content := string(must(os.ReadFile(h.StatePath(pagersFile)))); strings.Contains(content, "planted") {
		t.Errorf("the file has a secret in the clear: %q", content)
	}
	if strings.Contains(must(h.unsealPagers(key)).RevealValue(), "planted-own") {
		t.Error("the file has one of the host's own secrets")
	}

	read := must(h.ReadPagers(key))
	if len(read) != 3 || read[0].Secret.RevealValue() != pagerKey || read[0].Digest == read[1].Digest {
		t.Fatalf("read %+v, want three different pagers, and the key of the first", read)
	}
	for i, p := range read {
		if p.HasSecrets != (p.Name == "shared") || p.Digest != pagers[i].Digest {
			t.Errorf("saved %+v, read %+v", pagers[i], p)
		}
	}
	if other := must(h.ReadPagers(roster.GenerateKey())); other != nil {
		t.Errorf("another key has read %+v", other)
	}

	for range 2 {
		if err := h.DeletePagers(); err != nil || must(h.ReadPagers(key)) != nil {
			t.Errorf("DeletePagers has left the pagers, or failed: %v", err)
		}
	}
}
