package sim

import (
	"fmt"
	"time"
)

// Target is a figure of docs/decision.md that the tests hold too.
type Target struct {
	Options
	Refused, Silent float64 // mean seconds until the incident opens, at most
}

// Targets returns the monitors whose speed is promised.
func Targets() []Target {
	return []Target{
		{Options{Regions: 5, Routes: 1}, 9, 49},
		{Options{Regions: 3, Routes: 1}, 17, 62},
		{Options{Regions: 3, Routes: 2}, 12, 50},
		{Options{Regions: 3, Routes: 5}, 6, 36},
		{Options{Regions: 3, Routes: 5, Separate: true}, 6, 36},
		{Options{Regions: 5, Routes: 1, Age: 10 * time.Minute}, 9, 65},
		{Options{Regions: 3, Routes: 1, Age: 10 * time.Minute}, 17, 80},
		{Options{Regions: 5, Routes: 1, Age: time.Hour}, 9, 49},
		{Options{Regions: 3, Routes: 1, Age: time.Hour}, 17, 62},
	}
}

// The most seconds to the page with three regions and one route, in the mean.
const (
	PageIfRefused = 150
	PageIfSilent  = 165
)

// PartlySlow returns the delays that must not page.
func PartlySlow() []Kind {
	return []Kind{Slow(0.3, 8), Slow(0.3, 15), Slow(0.3, 45), Slow(0.5, 8), Slow(0.5, 15), Slow(0.5, 45)}
}

// String describes the monitor.
func (o Options) String() string {
	s := fmt.Sprintf("%d regions", o.Regions)
	if o.Regions == 1 {
		s = "1 region"
	}
	if o.Domain != nil {
		s += ", a domain on " + o.Domain.Name
	}
	if o.AtOnce {
		s += ", `for: 0s`"
	}
	if o.Routes > 1 {
		s += fmt.Sprintf(", %d %s", o.Routes, map[bool]string{false: "routes", true: "services"}[o.Separate])
	}
	if o.Age > 0 {
		s += fmt.Sprintf(", %g minutes old", o.Age.Minutes())
	}
	return s
}
