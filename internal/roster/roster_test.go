package roster

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

// key returns a key that depends on i alone.
func key(i byte) PrivateKey {
	k, err := ParsePrivateKey([]byte("mqkey:" + strings.Repeat("A", 42) + string("AEIMQUYcgkosw048"[i%16])))
	if err != nil {
		panic(err)
	}
	return k
}

func good() *Roster {
	return &Roster{
		Cluster: "acme", Version: 3,
		Regions:  []Region{{Name: "eu", Domain: "aws"}, {Name: "us"}, {Name: "ap"}},
		Services: []Service{{Name: "mail", Provider: "mimecast"}, {Name: "eu-only", Provider: "mimecast", Regions: []string{"us", "eu"}}},
		Nodes: []Node{
			{Name: "a1", Role: Agent, Region: "eu", Key: key(1).Public()},
			{Name: "a2", Role: Agent, Region: "us", Key: key(2).Public()},
			{Name: "a3", Role: Agent, Region: "ap", Key: key(3).Public()},
			{Name: "c1", Role: Coordinator, Region: "eu", Key: key(4).Public(), Address: "c1:7946"},
		},
	}
}

func TestHash(t *testing.T) {
	base := good().Hash()
	other := map[string]func(*Roster){
		"cluster":     func(r *Roster) { r.Cluster = "b" },
		"version":     func(r *Roster) { r.Version++ },
		"domain":      func(r *Roster) { r.Regions[1].Domain = "aws" },
		"region":      func(r *Roster) { r.Regions = r.Regions[:2] },
		"interval":    func(r *Roster) { r.Services[0].Interval = time.Hour },
		"voters":      func(r *Roster) { r.Services[1].Regions = []string{"us"} },
		"node order":  func(r *Roster) { r.Nodes[0], r.Nodes[1] = r.Nodes[1], r.Nodes[0] },
		"key":         func(r *Roster) { r.Nodes[0].Key = key(9).Public() },
		"role":        func(r *Roster) { r.Nodes[0].Role = Coordinator },
		"credentials": func(r *Roster) { r.Services[0].Credentials = map[string]string{"eu": "x"} },
		"timing":      func(r *Roster) { r.Timing.Speed = 5 },
	}
	for name, change := range other {
		r := good()
		change(r)
		if r.Hash() == base {
			t.Errorf("%s does not change the hash", name)
		}
	}
}

func TestAgentsAndIndexes(t *testing.T) {
	r := good()
	if eu, ap, none := r.AgentIndex("eu"), r.AgentIndex("ap"), r.AgentIndex("none"); eu != 0 || ap != 2 || none != -1 {
		t.Errorf("agents of eu: %d, of ap: %d, of no region: %d", eu, ap, none)
	}
	if c := r.Coordinators(); len(c) != 1 || c[0].Name != "c1" {
		t.Error(c)
	}
	if r.NodeIndex("a2") != 1 || r.NodeIndex("none") != -1 || r.ServiceIndex("eu-only") != 1 || r.ServiceIndex("none") != -1 {
		t.Error("places")
	}
	if g := r.Regions; g[0].FailureDomain() != "aws" || g[1].FailureDomain() != "us" {
		t.Error("failure domains")
	}
}

func TestKeys(t *testing.T) {
	k := GenerateKey()
	back, err := ParsePrivateKey(k.Encode())
	if err != nil || back.Public().String() != k.Public().String() {
		t.Fatal("a key file does not read back", err)
	}
	var pub PublicKey
	text, _ := k.Public().MarshalText()
	if err := pub.UnmarshalText(text); err != nil || pub.String() != string(text) || len(text) != len("mqpub:")+43 {
		t.Errorf("%s: %v", text, err)
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		s := fmt.Sprintf(verb, k)
		if s != "<secret>" {
			t.Errorf("a private key prints as %s", s)
		}
	}
	marker := "mqkey:c2VjcmV0LW1hcmtlcg"
	if _, err := ParsePrivateKey([]byte(marker)); err == nil || strings.Contains(err.Error(), "c2VjcmV0") {
		t.Errorf("a bad key: %v", err)
	}
	for _, bad := range []string{"", "mqpub:", "mqkey:" + string(text[6:]), string(text) + "A", string(text[:40])} {
		if err := pub.UnmarshalText([]byte(bad)); err == nil {
			t.Errorf("%q is a public key", bad)
		}
	}
}

// At every speed, the table has a value for each time, and those that depend on each other keep their order.
func TestTiming(t *testing.T) {
	for speed := range 61 {
		x := Timing{Speed: speed}.WithDefaults()
		for field, value := range reflect.ValueOf(x).Fields() {
			if d, isTime := value.Interface().(time.Duration); isTime && d <= 0 {
				t.Errorf("speed %d: %s has no value", speed, field.Name)
			}
		}

		for rule, holds := range map[string]bool{
			"a second call changes nothing": x == x.WithDefaults(),
			"fresh >= 2 * report":           x.Fresh >= 2*x.Report,
			"tick <= report":                x.Tick <= x.Report,
		} {
			if !holds {
				t.Errorf("speed %d: want %s: %+v", speed, rule, x)
			}
		}
	}
}

// The manual lists every time of the table with its value.
func TestTheTimesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/design/times.md")
	if err != nil {
		t.Fatal(err)
	}

	short := strings.NewReplacer("h0m0s", "h", "m0s", "m")
	for field, value := range reflect.ValueOf(DefaultTiming()).Fields() {
		d, isTime := value.Interface().(time.Duration)
		if row := fmt.Sprintf("| %s | %s |", field.Name, short.Replace(d.String())); isTime && !strings.Contains(string(page), row) {
			t.Errorf("docs/design/times.md lacks %q", row)
		}
	}
}

func TestNames(t *testing.T) {
	for s, want := range map[string]bool{"a": true, "eu-west.1": true, "0": true, strings.Repeat("a", 64): true, "": false, "-a": false,
		"a-": false, "A": false, "a b": false, "a/b": false, "ä": false, strings.Repeat("a", 65): false, "a\n": false} {
		if ValidName(s) != want {
			t.Errorf("%q: %v", s, !want)
		}
	}
}

func TestDecodeReversesEncode(t *testing.T) {
	want := good()
	got, err := Decode(want.Encode())
	if err != nil {
		t.Fatal(err)
	}

	want.signedHash = want.Hash()
	want.serviceIndex = got.serviceIndex
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A node of this release must count the reports of a node that knows more fields.
func TestTheHashCoversUnknownFields(t *testing.T) {
	text := append([]byte(`{"later":1,`), good().Encode()[1:]...)
	r, err := Decode(text)
	if err != nil {
		t.Fatal(err)
	}
	if r.Hash() != HashOf(text) || r.Hash() == good().Hash() {
		t.Errorf("the hash %x is not that of the signed text", r.Hash())
	}
}

func TestDecodeRefusesDamage(t *testing.T) {
	for _, text := range []string{``, `{`, `{"nodes":[{"name":"a"}]}`, `{"nodes":[{"name":"a","key":"mqpub:short"}]}`} {
		if _, err := Decode([]byte(text)); err == nil {
			t.Errorf("%q is a roster", text)
		}
	}
}
