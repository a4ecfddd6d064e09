package setup

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
)

// Pager is a destination at which an alert stays open until it is resolved. A host remembers its pagers, so that it
// notices when an edit removes or replaces one, and can still send that one the resolves.
type Pager struct {
	config.NodeDestination

	// Digest tells pagers apart by their addresses and by the secrets that select a service there.
	Digest string

	// IsStorable is set if all its secrets came sealed in a version. Others are the host's own, which their owner may
	// keep off the disk on purpose, so only memory has them.
	IsStorable bool
	HasSecrets bool // false if it was read from the disk, and is not storable

	Until time.Time // when it left the configuration or lost its name, or zero
	Alias string    // the name that it has had since another destination took its own, or ""
}

// ListPagers returns the pagers of a node that runs a version.
func ListPagers(n *config.Node, b *bundle.Bundle, key roster.PrivateKey) (pagers []Pager) {
	sealed, _ := b.Unseal(key) // what cannot be read is not stored either
	wasSealed := map[string]bool{"": true}
	for _, s := range sealed {
		s, _ = config.CleanSecret(s, false)
		wasSealed[s.RevealValue()] = true
	}

	for _, d := range n.Destinations {
		if !d.Type.MayBePager() {
			continue
		}

		p := Pager{NodeDestination: d, IsStorable: true, HasSecrets: true}
		for _, s := range p.listSecrets() {
			p.IsStorable = p.IsStorable && wasSealed[s.RevealValue()]
		}

		p.Digest = fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q %q", d.Type, d.URL,
			slices.Sorted(slices.Values(d.URLs)), d.Secret.RevealValue(), d.Token.RevealValue(), d.BasicAuth.RevealValue())))
		pagers = append(pagers, p)
	}
	return pagers
}

// listSecrets returns the secrets that it takes to send to the pager. PagerDuty's Key only verifies its calls.
func (p *Pager) listSecrets() map[string]*secret.Secret {
	secrets := map[string]*secret.Secret{"secret": &p.Secret, "token": &p.Token, "basic-auth": &p.BasicAuth}
	if p.Type != config.PagerDuty {
		secrets["key"] = &p.Key
	}
	return secrets
}

// NameInReceipts returns the name by which the coordinators know the pager now.
func (p Pager) NameInReceipts() string { return cmp.Or(p.Alias, p.Name) }

// savedPager is a Pager in the file.
type savedPager struct {
	Name        string                 `json:"name"`
	Type        config.DestinationType `json:"type"`
	URL         string                 `json:"url,omitempty"`
	URLs        []string               `json:"urls,omitempty"`
	Allow       []string               `json:"allow,omitempty"`
	MergesByKey bool                   `json:"merges_by_key,omitempty"`
	Secrets     map[string]string      `json:"secrets"` // nil unless it is storable

	Digest string    `json:"digest"`
	Until  time.Time `json:"until,omitzero"`
	Alias  string    `json:"alias,omitempty"`
}

// SavePagers replaces the host's record of its pagers. All of it is sealed to the host's key, as a version's secrets are.
func (h Host) SavePagers(pagers []Pager, key roster.PrivateKey) error {
	var saved []savedPager
	for _, p := range pagers {
		s := savedPager{p.Name, p.Type, p.URL, p.URLs, p.Allow, p.MergesByKey, nil, p.Digest, p.Until, p.Alias}
		if p.IsStorable {
			s.Secrets = map[string]string{}
			for name, value := range p.listSecrets() {
				s.Secrets[name] = value.RevealValue()
			}
		}
		saved = append(saved, s)
	}

	plain, _ := json.Marshal(saved) // plain data cannot fail
	if old, err := h.unsealPagers(key); err == nil && old.RevealValue() == string(plain) {
		return nil
	}

	onlyHost := func(string) []roster.PublicKey { return []roster.PublicKey{key.Public()} }
	sealed, err := bundle.Seal(bundle.Secrets{pagersFile: secret.New(string(plain))}, onlyHost)
	if err != nil {
		return err
	}
	return h.stateDir().write(pagersFile, sealed[0])
}

// ReadPagers returns what SavePagers has saved, or nil if there is nothing for this key.
func (h Host) ReadPagers(key roster.PrivateKey) (pagers []Pager, err error) {
	plain, err := h.unsealPagers(key)
	if err != nil || plain.Empty() {
		return nil, err
	}

	var saved []savedPager
	if json.Unmarshal([]byte(plain.RevealValue()), &saved) != nil { // its error may quote a secret
		return nil, fmt.Errorf("%s is damaged", h.StatePath(pagersFile))
	}

	for _, s := range saved {
		p := Pager{Digest: s.Digest, IsStorable: s.Secrets != nil, HasSecrets: s.Secrets != nil, Until: s.Until, Alias: s.Alias}
		p.Name = s.Name
		p.Destination = config.Destination{Type: s.Type, URL: s.URL, URLs: s.URLs, Allow: s.Allow, MergesByKey: s.MergesByKey}
		for name, value := range p.listSecrets() {
			*value = secret.New(s.Secrets[name])
		}
		pagers = append(pagers, p)
	}
	return pagers, nil
}

// DeletePagers deletes what SavePagers has saved, if anything.
func (h Host) DeletePagers() error {
	if err := os.Remove(h.StatePath(pagersFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (h Host) unsealPagers(key roster.PrivateKey) (secret.Secret, error) {
	sealed, err := h.stateDir().read(pagersFile)
	if errors.Is(err, fs.ErrNotExist) {
		return secret.Secret{}, nil
	}
	if err != nil {
		return secret.Secret{}, err
	}

	secrets, err := bundle.Unseal([][]byte{sealed}, key)
	return secrets[pagersFile], err
}
