package probes

import (
	"encoding/json"
	"math"
	"reflect"
	"time"
)

// This file keeps the values that mails and servers give us from harming the canary that they describe.

// MaxEncodedCanary limits the result of Canary.Encode, in bytes. A usual canary takes a tenth of it.
const MaxEncodedCanary = 16<<10 - 512

// Encode returns the canary as JSON, for the journal and the history. It cannot fail: it leaves out each
// field that JSON cannot express, and then the largest ones until the rest fits. The outcome always stays.
func (c Canary) Encode() []byte {
	for {
		encoded, err := json.Marshal(&c)
		if err == nil && len(encoded) <= MaxEncodedCanary {
			return encoded
		}
		largestField(reflect.ValueOf(&c).Elem()).SetZero()
	}
}

// largestField returns the field of a struct that has the longest JSON, or has none.
func largestField(v reflect.Value) (largest reflect.Value) {
	most := 0
	for _, field := range v.Fields() {
		encoded, err := json.Marshal(field.Interface())
		size := len(encoded)
		if err != nil {
			size = math.MaxInt
		}

		if size > most {
			largest = field
			most = size
		}
	}
	return largest
}

// PlausibleTime returns a time from a mail or a server in UTC, or the zero time unless it is after the
// Unix epoch and before 2200. Servers write that epoch, 1601 or 9999 for a date that they do not know. All
// of our formats can hold a plausible time, and a time.Duration can hold the difference of two.
func PlausibleTime(t time.Time) time.Time {
	if t = t.UTC(); t.Unix() <= 0 || t.Year() > 2199 {
		return time.Time{}
	}
	return t
}
