package bundle

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"github.com/fxamacker/cbor/v2"
	"golang.org/x/crypto/ssh"

	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
)

// Secrets are secrets by name.
type Secrets map[string]secret.Secret

// Equal reports whether both hold the same secrets.
func (s Secrets) Equal(other Secrets) bool {
	return maps.EqualFunc(s, other, func(a, b secret.Secret) bool { return a.RevealValue() == b.RevealValue() })
}

// Seal encrypts each secret to the keys that readers returns for its name, at least one. Secrets with
// the same readers share one age file (age-encryption.org/v1), with the Ed25519 keys as its recipients.
func Seal(secrets Secrets, readers func(name string) []roster.PublicKey) (sealed [][]byte, err error) {
	groups := map[string]map[string][]byte{}
	keys := map[string][]roster.PublicKey{}
	for name, s := range secrets {
		group := fmt.Sprint(readers(name))
		if groups[group] == nil {
			groups[group] = map[string][]byte{}
			keys[group] = readers(name)
		}
		groups[group][name] = []byte(s.RevealValue())
	}

	for _, group := range slices.Sorted(maps.Keys(groups)) {
		file, err := encrypt(groups[group], keys[group])
		if err != nil {
			return nil, fmt.Errorf("sealing the secrets: %w", err)
		}
		sealed = append(sealed, file)
	}
	return sealed, nil
}

func encrypt(values map[string][]byte, keys []roster.PublicKey) ([]byte, error) {
	var recipients []age.Recipient
	for _, key := range keys {
		r, err := recipientOf(key)
		if err != nil {
			return nil, err
		}
		recipients = append(recipients, r)
	}

	var file bytes.Buffer
	w, err := age.Encrypt(&file, recipients...)
	if err != nil {
		return nil, err
	}
	err = errors.Join(cbor.NewEncoder(w).Encode(values), w.Close())
	return file.Bytes(), err
}

func recipientOf(key roster.PublicKey) (age.Recipient, error) {
	public, err := ssh.NewPublicKey(ed25519.PublicKey(key))
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 age prefers post-quantum keys, but each host has only its Ed25519 key to open the secrets with.
	return agessh.NewEd25519Recipient(public)
}

// CanSealTo reports whether key is a point of the curve, as Seal needs.
func CanSealTo(key roster.PublicKey) bool {
	if len(key) != ed25519.PublicKeySize {
		return false
	}
	_, err := encrypt(nil, []roster.PublicKey{key})
	return err == nil
}

// Unseal returns the secrets that key can read, which may be none.
func (b *Bundle) Unseal(key roster.PrivateKey) (Secrets, error) { return Unseal(b.Secrets, key) }

// Unseal returns those secrets in the result of Seal that key can read, which may be none.
func Unseal(sealed [][]byte, key roster.PrivateKey) (Secrets, error) {
	identity, err := agessh.NewEd25519Identity(key.Crypto())
	if err != nil {
		return nil, fmt.Errorf("opening the secrets: %w", err)
	}

	secrets := Secrets{}
	for _, file := range sealed {
		values, err := decrypt(file, identity)
		if _, isForOthers := errors.AsType[*age.NoIdentityMatchError](err); isForOthers {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("opening the secrets: %w", err)
		}
		for name, value := range values {
			secrets[name] = secret.New(string(value))
		}
	}
	return secrets, nil
}

func decrypt(file []byte, identity age.Identity) (values map[string][]byte, err error) {
	r, err := age.Decrypt(bytes.NewReader(file), identity)
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	err = cbor.Unmarshal(plain, &values)
	return values, err
}
