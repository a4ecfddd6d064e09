package incident

// migrateAlerts gives each open alert its past, which a snapshot of 0.4.0 lacks. Without it, the alert would be sent
// again.
func (s *state) migrateAlerts() {
	for _, x := range s.Members {
		if x.AlertNumber > 0 && x.Past.Outage.IsZero() {
			x.Past = past{Outage: x.Blocked, KnownStop: x.Blocked}
			x.Told = stopped
		}
	}
}

// migrateGroups renames the groups in a snapshot of 0.8.0, which names each after its first service. keys has the key of
// each service's group.
func (s *state) migrateGroups(keys map[string]string) {
	for service, key := range keys {
		if g, exists := s.Groups[service]; exists {
			delete(s.Groups, service)
			s.Groups[key] = g
		}
	}
}
