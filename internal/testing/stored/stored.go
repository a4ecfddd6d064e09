// Package stored checks the types that are written to disk. Their format must not depend on Go's names or on the order
// of declarations, so that an edit of the source cannot change what old data means.
package stored

import (
	"encoding"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

// Check fails the test for each field of these values, at any depth, that has no name in its json tag. In a struct
// that is stored as a CBOR array, each field's cbor tag must give its position instead, counted from 0.
func Check(t *testing.T, values ...any) {
	t.Helper()
	seen := map[reflect.Type]bool{}
	for _, v := range values {
		checkType(t, reflect.TypeOf(v), seen)
	}
}

func checkType(t *testing.T, typ reflect.Type, seen map[reflect.Type]bool) {
	t.Helper()
	if seen[typ] || typ.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return
	}
	seen[typ] = true

	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		checkType(t, typ.Elem(), seen)
	case reflect.Struct:
		isArray := typ.NumField() > 0 && typ.Field(0).Tag.Get("cbor") == ",toarray"
		for f := range typ.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			position := strconv.Itoa(f.Index[0] - 1)
			switch {
			case name == "-", !f.IsExported() && !f.Anonymous:
				continue
			case isArray && f.Tag.Get("cbor") != position:
				t.Errorf("%v.%s is stored at position %s, but its tag says %q", typ, f.Name, position, f.Tag.Get("cbor"))
			case !isArray && name == "" && !f.Anonymous:
				t.Errorf("%v.%s is stored under its Go name, want a name in its json tag", typ, f.Name)
			}
			checkType(t, f.Type, seen)
		}
	}
}
