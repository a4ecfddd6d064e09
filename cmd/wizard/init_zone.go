package wizard

import (
	"os"
	"strings"
	"time"

	"mailquorum/setup"
)

// addZone writes the host's time zone into the file. A server's UTC says nothing about its users, so that, like an
// unknown zone, gives only a comment.
func addZone(s *setup.Sketch) {
	s.AddLine("\n# The time zone of pages, alerts, reports and commands. The default is UTC.")
	if name := findHostZone("/etc/localtime"); name != "" {
		s.AddLine("zone: %s", name)
	} else {
		s.AddLine("# zone: Europe/London")
	}
}

// findHostZone returns the name of the zone in $TZ, or else of the one that a link leads to (localtime(5)). It returns
// "" for UTC, and if it finds no name.
func findHostZone(link string) string {
	name, isSet := os.LookupEnv("TZ")
	name = strings.TrimPrefix(name, ":")
	if !isSet || name == link {
		name, _ = os.Readlink(link) // a copy of the zone's file does not have its name
	}
	if _, below, isPath := strings.Cut(name, "zoneinfo/"); isPath {
		name = below
	}
	name = strings.TrimPrefix(name, "posix/") // other hosts may lack that directory

	if zone, err := time.LoadLocation(name); err != nil || zone == time.Local || strings.HasSuffix(name, "UTC") {
		return ""
	}
	return name
}
