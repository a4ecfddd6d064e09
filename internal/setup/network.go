package setup

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/outbound"
)

// answerTimeout is how long a port may take to answer.
const answerTimeout = 5 * time.Second

// FindServer completes a host or host:port. For a bare host it tries the ports at once, and takes
// the first in the list that is open. On an unusual port it tries whether TLS starts at once.
// The mode is never plain. It blocks for at most 5 s, and fails if no port of a bare host is open.
func FindServer(ctx context.Context, address string, ports []string) (string, config.TLSMode, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()

	_, port, err := net.SplitHostPort(address)
	if err != nil {
		port, err = findOpenPort(ctx, address, ports)
		address = net.JoinHostPort(address, port)
	} else if !slices.Contains(ports, port) {
		conn, err := new(tls.Dialer).DialContext(ctx, "tcp", address)
		if _, greets := errors.AsType[tls.RecordHeaderError](err); greets {
			return address, config.StartTLS, nil
		}
		if err == nil {
			conn.Close()
		}
	}
	return address, config.UsualTLS(address), err
}

func findOpenPort(ctx context.Context, host string, ports []string) (_ string, err error) {
	results := make([]chan error, len(ports))
	for i, port := range ports {
		results[i] = make(chan error, 1)
		go func() { results[i] <- tryDial(ctx, net.JoinHostPort(host, port)) }()
	}

	for i, result := range results {
		failed := <-result
		if failed == nil {
			return ports[i], nil
		}
		err = cmp.Or(err, failed)
	}

	return "", fmt.Errorf("%s answers on none of the ports %s (%w). Check the name and the firewall, or give HOST:PORT",
		host, strings.Join(ports, ", "), err)
}

// tryDial returns nil if a host:port accepts a connection within 5 s.
func tryDial(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()

	conn, err := outbound.Dialer{}.Direct(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return err
}

// OwnAddress returns the IP address from which this host reaches a host:port, or its name if it
// has no route there. It sends no packet.
func OwnAddress(towards string) string {
	conn, err := net.DialTimeout("udp", towards, answerTimeout)
	if err != nil {
		name, _ := os.Hostname()
		return name
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}
