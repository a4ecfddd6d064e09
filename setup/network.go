package setup

import (
	"net"
	"os"

	"mailquorum/probes"
)

// OwnAddress returns the IP address from which this host reaches a host:port, or its name if it
// has no route there. It sends no packet.
func OwnAddress(towards string) string {
	conn, err := net.DialTimeout("udp", towards, probes.ConnectTimeout)
	if err != nil {
		name, _ := os.Hostname()
		return name
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}
