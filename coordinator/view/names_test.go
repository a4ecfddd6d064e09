package view

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhoWouldReadOfAnotherCustomer(t *testing.T) {
	names := NewNames(map[string][]string{
		"dental.test":        {"dental.test", "Harbour Dental", "canary@harbour.onmicrosoft.test"},
		"smile.test":         {"smile.test", "Harbour Dental"},
		"harbour.test":       {"harbour.test", "the Harbour"},
		"shop.harbour.test":  {"shop.harbour.test", "O'Neill & Sons", "canary@harbour.test"},
		"xn--mller-kva.test": {"xn--mller-kva.test", "山田商事"},
	})

	for _, c := range []struct{ text, readers, want string }{
		{"We have called the provider.", "dental.test harbour.test", "[] []"},
		{"dental.test is affected.", "dental.test", "[] []"},
		{"dental.test is affected.", "dental.test harbour.test", "[dental.test] [harbour.test]"},
		{"As at MX.Dental.Test.", "harbour.test", "[dental.test] [harbour.test]"},
		{"Ask reception@dental.test", "harbour.test", "[dental.test] [harbour.test]"},
		{"HARBOUR\n dental's mail", "harbour.test", "[Harbour Dental] [harbour.test]"},
		{"Harbour\u00a0Dental is affected.", "dental.test smile.test", "[] []"},
		{"Harbour is affected.", "dental.test", "[the Harbour] [dental.test]"},
		{"Harbours, accidental.test and dental.testing", "smile.test", "[] []"},
		{"accidental.test, but also dental.test", "smile.test", "[dental.test] [smile.test]"},
		{"shop.harbour.test is affected.", "shop.harbour.test", "[] []"},
		{"shop.harbour.test is affected.", "harbour.test", "[shop.harbour.test] [harbour.test]"},
		{"canary@harbour.test", "shop.harbour.test", "[harbour.test] [shop.harbour.test]"},
		{"canary@harbour.onmicrosoft.test", "smile.test", "[canary@harbour.onmicrosoft.test] [smile.test]"},
		{"O’Neill & Sons", "smile.test", "[O'Neill & Sons] [smile.test]"},
		{"Mu\u0308ller.test", "smile.test", "[müller.test] [smile.test]"},
		{"本日山田商事のメール", "smile.test", "[山田商事] [smile.test]"},
		{"dental.test and smile.test", "dental.test smile.test", "[dental.test smile.test] [dental.test smile.test]"},
	} {
		if got := fmt.Sprint(names.FindStrangers(c.text, strings.Fields(c.readers))); got != c.want {
			t.Errorf("names and strangers of %q for %s = %s, want %s", c.text, c.readers, got, c.want)
		}
	}
}

func TestATitleCountsWithoutItsLegalForm(t *testing.T) {
	names := NewNames(map[string][]string{
		"a.test": {"a.test", "Zebra Dental, Ltd"},
		"b.test": {"b.test", "Müller & Söhne GmbH & Co. KG (Köln)"},
		"c.test": {"c.test"},
	})
	for text, isRefused := range map[string]bool{
		"Zebra Dental is affected too": true, "Zebra Dental Ltd is down": true, "Müller & Söhne is down": true,
		"Our dental plan is not affected": false, "The GmbH in Köln is down": false,
	} {
		if found, _ := names.FindStrangers(text, []string{"c.test"}); found != nil != isRefused {
			t.Errorf("%q names %q to another customer, want a name = %t", text, found, isRefused)
		}
	}
}

func TestWhichNamesInTheFileTellOfAStranger(t *testing.T) {
	names := NewNames(map[string][]string{
		"zebra.example":      {"zebra.example", "Harbour Dental, Ltd"},
		"shop.zebra.example": {"shop.zebra.example"},
		"own.example":        {"own.example", "Own Goods"},
	})
	for name, want := range map[string]bool{
		"zebra.example": true, "Zebra": true, "zebra-gateway": true, "harbour-dental": true,
		"own.example": false, "own-goods": false, "acme": false, "zebras": false, "example": false, "": false,
	} {
		if got := names.IsOfStranger(name, []string{"own.example"}); got != want {
			t.Errorf("%q tells own.example of another: %v, want %v", name, got, want)
		}
	}
	if names.IsOfStranger("zebra.example", []string{"shop.zebra.example"}) {
		t.Error("a domain must be able to read a part of its own name")
	}
}
