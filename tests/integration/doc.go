// Package integration tests what needs real processes: mail servers, systemd, packages, kills and
// partitions. Rules and timing are tested in virtual time, in tests/cluster. Its tests need Debian
// and root. They run for each change, except those that tests/release.mk keeps for a release.
//
//	provider.sh      a mail provider, Postfix and Dovecot, with a switch for each fault
//	exim-courier.sh  the same with Exim and Courier
//	internet.sh      a laboratory: providers, a gateway, the DNS, and five hosts (lab_test.go)
//	host.sh          boots Debian with systemd on such a host (host_test.go)
//
// Each test has a laboratory of its own, and sets its monitor up as people do: from one
// mailquorum.yaml, with region add, join and apply (cluster_test.go). So the tests run side by side.
package integration
