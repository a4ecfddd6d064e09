package probes

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var year10000 = time.Date(10000, 1, 1, 11, 59, 59, 0, time.UTC)

// spoil sets each text and each time in v, also in structs and lists.
func spoil(v reflect.Value, text string, at time.Time, items int) {
	switch {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(at))
	case v.Kind() == reflect.String:
		v.SetString(text)
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			spoil(field, text, at, items)
		}
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), items, items))
		for i := range items {
			spoil(v.Index(i), text, at, items)
		}
	}
}

// Whatever the other fields hold, now or after a later change, they cannot displace what identifies a
// canary and its outcome.
func FuzzEncode(f *testing.F) {
	f.Add("plain", uint16(1), int64(1e9), int32(0), uint8(3))
	f.Add("\x00\xff<", uint16(80), year10000.Unix(), int32(0), uint8(50))
	f.Add("x", uint16(60_000), int64(-1e11), int32(0), uint8(1))
	f.Add("", uint16(0), int64(1e9), int32(100*3600), uint8(255))

	f.Fuzz(func(t *testing.T, text string, times uint16, seconds int64, zone int32, items uint8) {
		text = strings.Repeat(text[:min(len(text), 4)], int(times)/(int(items)+1))
		text = text[:min(len(text), 2*MaxEncodedCanary/(int(items)+1))] // more would only be slower
		var c Canary
		spoil(reflect.ValueOf(&c).Elem(), text, time.Unix(seconds, 0).In(time.FixedZone("", int(zone))), int(items))
		c.ID = ID{1}
		c.Route = strings.Repeat("r", 200)
		c.Service = "mail"
		c.Sent = time.Unix(1e9, 0).UTC()
		c.Outcome = Late
		c.Latency = time.Hour

		encoded := c.Encode()
		var got Canary
		if err := json.Unmarshal(encoded, &got); err != nil || len(encoded) > MaxEncodedCanary {
			t.Fatalf("%d bytes: %v", len(encoded), err)
		}
		isSame := got.ID == c.ID && got.Route == c.Route && got.Service == c.Service && got.Sent.Equal(c.Sent)
		if !isSame || got.Outcome != Late || got.Latency != time.Hour {
			t.Errorf("got %s", encoded)
		}
	})
}

func TestEncodeLeavesOutOnlyTheBadField(t *testing.T) {
	c := Canary{Outcome: Delivered, QueueID: "4F2", Hops: []Hop{{By: "mx"}}, TLS: TLSFacts{NotAfter: year10000}}
	var got Canary
	if err := json.Unmarshal(c.Encode(), &got); err != nil {
		t.Fatal(err)
	}
	if got.QueueID != "4F2" || !slices.Equal(got.Hops, c.Hops) || got.TLS != (TLSFacts{}) {
		t.Errorf("%+v", got)
	}
}

func TestImplausibleDatesAreLeftOut(t *testing.T) {
	facts := DescribeHandshake(tls.ConnectionState{PeerCertificates: []*x509.Certificate{{NotAfter: year10000}}}, nil)
	if !facts.NotAfter.IsZero() || !facts.Verified {
		t.Errorf("%+v", facts)
	}
}
