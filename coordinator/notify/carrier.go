package notify

import (
	"slices"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/wording"
)

// This file is for a destination whose messages others can read on the way, as a customer can the mail that leaves
// through its mailbox. That carrier has an audience of its own, and nil if it may hear of everything.

// Loss is how much of an event a carrier cannot take. Less is better.
type Loss int

// The losses.
const (
	LosesNothing Loss = iota
	LosesDetails      // it is about the carrier's own domains, and is worded for those
	LosesSubject      // it says only what kind of notification it is
)

// LossBy returns how much ForCarrier leaves out.
func (e Event) LossBy(carrier *Audience) Loss {
	isOfOther := func(service string) bool { return !carrier.Has(service) }
	if carrier == nil || e.Class == Test || e.Audience != nil && !slices.ContainsFunc(e.Audience.services, isOfOther) {
		return LosesNothing
	}

	var services []string
	for _, v := range e.Versions() {
		services = slices.Concat(services, v.Services, v.Degraded)
	}
	if e.reword == nil || e.IsForOperator || len(services) == 0 || slices.ContainsFunc(services, isOfOther) {
		return LosesSubject
	}
	return LosesDetails
}

// ForCarrier returns the event as it may pass through the hands of an audience.
func (e Event) ForCarrier(carrier *Audience) Event {
	var short Event
	switch e.LossBy(carrier) {
	case LosesNothing:
		return e
	case LosesDetails:
		short = e.reword(carrier)
	case LosesSubject:
		short = e.selectIdentity(&Audience{}, true)
		for _, v := range e.Earlier {
			short.Earlier = append(short.Earlier, v.selectIdentity(&Audience{}, true))
		}
		short.SetText(wording.Nameless(e.Alert.Subject.Kind(), e.Class, e.Action == store.Resolve))
	}

	short.Alert, short.IsCopy = hideSubject(e.Alert), e.IsCopy
	short.Body = append(slices.Clip(short.Body), wording.ShortenedForCarrier(e.Audience == nil))
	return short
}
