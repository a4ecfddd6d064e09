package bugreport

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"mailquorum/internal/config"
)

func TestRepliesKeepTheirReasonAndLoseTheirNames(t *testing.T) {
	for _, c := range [][2]string{
		{"554 5.7.1 <Bob.O'Neil@Contoso.com>: Relay access denied", "554 5.7.1 <address-2@domain-1>: Relay access denied"},
		{"JSMITH is unknown at Contoso.", "user-1 is unknown at name-1."},
		{`"Bob Neil" <bob@x.org> or "bob neil"@x.org`, "name-2 or address-2@domain-2"},
		{"contoso-com.mail.protection.outlook.com[192.0.2.1]:25 said", "host-1.outlook.com[ip-1]:25 said"},
		{"notoutlook.com, a.outlook.com.example.org, outlook.com", "host-1, host-2.domain-2, outlook.com"},
		{"email-smtp.eu-west-1.amazonaws.com uk-7.mimecast.lan", "host-1.amazonaws.com host-2.mimecast.com"},
		{"[IPv6:2001:db8::1] 2001:db8:1:2:3:4:5:6 ::ffff:10.0.0.1 5.7.1.9", "[IPv6:ip-1] ip-2 ip-3 ip-4"},
		{"see https://x.org/a?who=bob or x.org/bob now", "see url-1 or url-2 now"},
		{"bob%40acme.com carol=acme.com erin&#64;acme.com", "address-2 address-3 address-4"},
		{`CORP\grace is CN=Grace Hopper,DC=acme; unknown`, "user-2 is name-2,name-3; unknown"},
		{"cut off at jsmi. Or at Conto", "cut off at name-2. Or at name-3"},
		{"queued as ABCDEF id=1tXyZa-000abc-Qq", "queued as id-1 id=id-2"},
		{"AADSTS700016: no 'deadbeef-1234-abcd-abcd-abcdefabcdef' 4F2A1B", "AADSTS700016: no 'id-1' id-2"},
		{`M\xc3\xbcller\x0d\x0acontoso verylo…gname`, "name-2 name-1 name-3"},
		{"not found in the directory 'Fabrikam Residences GmbH'.", "not found in the directory 'name-2'."},
		{`it can't be 'Bob's and Smiths' Hotel' or 'Acme Ltd', "A B"`, `it can't be 'name-2' or 'name-3', "name-4"`},
		{`tenant \xe2\x80\x9cFabrikam Ltd\xe2\x80\x9d or «Acme SA»`, `tenant "name-2" or "name-3"`},
		{`{\"error\":\"Fabrikam Ltd\"} is cut off at 'Acme Resid`, `{"name-2":"name-3"} is cut off at 'name-4`},
		{`folder "INBOX" is '' or`, `folder "INBOX" is '' or`},
		{`it ends with "`, `it ends with "`},
		{"tenant `Acme Ltd' or `Fabrikam Ltd`", "tenant 'name-2' or 'name-3'"},
		{`"Acme \"Fabrikam\" Ltd" is unknown`, `"name-2" is unknown`},
		{`a 3.5" disk for "Acme Ltd"`, `a 3.5" disk for "name-2"`},
		{`\xe2\x80\xb9The Hotel Ltd\xe2\x80\xba or 「Acme KK」`, `"name-2" or "name-3"`},
		{"550-5.1.10 RESOLVER.ADR.RecipientNotFound at 12:30:01 after 10m30s",
			"550-5.1.10 RESOLVER.ADR.RecipientNotFound at 12:30:01 after 10m30s"},
	} {
		t.Run(fmt.Sprintf("%.30s", c[0]), func(t *testing.T) {
			m := newMasker()
			m.ownName("user", "jsmith@contoso.com")
			m.ownName("account", "relay")
			if got := m.text(c[0]); got != c[1] {
				t.Errorf("masking the reply %q:\n got %q\nwant %q", c[0], got, c[1])
			}
		})
	}
}

// plant sets each string of the configuration to a word, also those of future settings. It records the settings that it
// meets.
func plant(v reflect.Value, met map[string]bool) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("planted")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		plant(v.Elem(), met)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		plant(v.Index(0), met)
	case reflect.Map:
		entry := reflect.New(v.Type().Elem()).Elem()
		plant(entry, met)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("planted"), entry)
	case reflect.Struct:
		for field, value := range v.Fields() {
			key, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
			if field.IsExported() && key != "-" {
				met[v.Type().Name()+"."+key] = true
				plant(value, met)
			}
		}
	}
}

func TestOnlyChoicesAndTimesOfTheFileStayAsTheyAre(t *testing.T) {
	const choices = " zone smtp_tls imap_tls mechanism method expires type jobs level format from until like "
	file := reflect.ValueOf(&config.File{}).Elem()
	met := map[string]bool{}
	plant(file, met)

	text, err := yaml.Marshal(newMasker().section(file))
	if err != nil {
		t.Fatal(err)
	}
	if want := "support: (left out)"; !strings.Contains(string(text), want) {
		t.Fatalf("want %q in the masked configuration:\n%s", want, text)
	}
	for line := range strings.Lines(string(text)) {
		key, _, _ := strings.Cut(strings.TrimLeft(line, " -"), ":")
		if strings.Contains(line, "planted") && !strings.Contains(choices, " "+key+" ") {
			t.Errorf("the masked configuration has the line %q, want its value masked or left out", line)
		}
	}

	for _, list := range allowedSettings {
		for setting := range strings.FieldsSeq(list) {
			if !met[setting] {
				t.Errorf("allowedSettings lists %s, want only settings that the configuration has", setting)
			}
		}
	}
}
