package setup

import (
	"strings"
	"testing"

	"mailquorum/internal/roster"
)

func TestTwoMonitorsOfOneFileHaveDifferentNames(t *testing.T) {
	d := readDraft(t, clusterFile, clusterSecrets)
	nameWith := func(key roster.PrivateKey) string {
		return must(Plan(nil, d, Membership{"eu": {Key: key.Public()}}, key)).Roster.Cluster
	}

	key := roster.GenerateKey()
	first := nameWith(key)
	if !strings.HasPrefix(first, "monitor-") || nameWith(key) != first || nameWith(roster.GenerateKey()) == first {
		t.Errorf("want a name that follows from the key alone, got %s", first)
	}
}

// Open alerts bear the monitor's name, so it stays when its line is removed from the file.
func TestAMonitorKeepsItsName(t *testing.T) {
	key := roster.GenerateKey()
	members := Membership{"eu": {Key: key.Public()}}
	d := readDraft(t, clusterFile, clusterSecrets)
	d.File.Name = "example.com"
	former := must(Plan(nil, d, members, key))

	d = readDraft(t, clusterFile+"interval: 5m\n", clusterSecrets)
	if next := must(Plan(former, d, members, key)); next.Version != 2 || next.Roster.Cluster != "example.com" {
		t.Errorf("version %d is named %s", next.Version, next.Roster.Cluster)
	}

	host := newHost(t)
	writeFile(t, host.StatePath(NodeKeyFile), string(key.Encode()))
	must(0, host.SaveNewest(former))
	laptop := newHost(t)
	writeFile(t, laptop.ConfigPath(AppliedFile), string(former.Signed))
	for _, h := range []Host{host, laptop} {
		if name := h.MonitorName(d.File); name != "example.com" {
			t.Errorf("the commands use the name %s", name)
		}
	}
}
