//go:build linux

package integration

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/foxcpp/go-mockdns"
	miekg "github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"mailquorum/tests/fake/mailsim"
)

// isOnIsland reports whether this process is the copy that runOnIsland has started.
func isOnIsland() bool { return os.Getenv("MAILQUORUM_TEST_ISLAND") != "" }

// runOnIsland runs the calling benchmark again, in a copy of this process that has its own network and mounts. It prints
// the tables that the copy has printed. That needs no root. flags are passed on to the copy.
func runOnIsland(b *testing.B, flags ...string) {
	b.ReportMetric(0, "ns/op")
	only := "^" + strings.ReplaceAll(b.Name(), "/", "$/^") + "$"
	cmd := exec.Command(os.Args[0], append(flags, "-test.run=^$", "-test.benchtime=1x", "-test.bench="+only)...)
	cmd.Env = append(os.Environ(), "MAILQUORUM_TEST_ISLAND=1", "NO_PROXY=*", "GOGC=", "GOMEMLIMIT=") // the defaults
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
			Pdeathsig:   syscall.SIGKILL,
		}
	}

	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		b.Skipf("this system allows no namespaces: %v", err)
	}
	if err != nil || bytes.Contains(out, []byte("--- FAIL")) {
		b.Fatalf("%v\n%s", err, out)
	}
	fmt.Printf("\n%s\n", bytes.Join(regexp.MustCompile(`(?m)\|.*\n`).FindAll(out, -1), nil))
}

// island is a small internet on loopback: resolvers, a tenant behind a gateway, and two outside providers. They
// run in this process, so their cost is not counted.
type island struct {
	ca    *mailsim.CA
	zones map[string]mockdns.Zone
}

const islandPassword = "password"

var (
	outsiders = []string{"outside-1", "outside-2"}
	resolvers = []string{"127.0.3.1", "127.0.3.2", "127.0.3.3"}
)

// customers returns the names of the tenant's customers. Each has the domain NAME.test.
func customers(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("c", i+1))
	}
	return names
}

// startIsland starts the servers, and makes the programs that this process starts use and trust them. Each monitor has
// accounts of its own: MONITOR at each outside provider, and MONITOR-CUSTOMER at each customer. Call it only if
// isOnIsland. It returns the gateway.
func startIsland(b *testing.B, domains int, monitors ...string) *mailsim.Provider {
	raiseLoopback(b)
	ca, err := mailsim.NewCA()
	noError(b, err)
	w := &island{ca: ca, zones: map[string]mockdns.Zone{".": {NS: []net.NS{{Host: "a.root-servers.net."}}}}}

	var users, outsideUsers []mailsim.User
	for _, monitor := range monitors {
		outsideUsers = append(outsideUsers, mailsim.User{Name: monitor, Password: islandPassword})
		for _, name := range customers(domains) {
			users = append(users, mailsim.User{Name: monitor + "-" + name, Password: islandPassword})
		}
	}

	var aliases []string
	for _, name := range customers(domains) {
		aliases = append(aliases, name+".test")
		w.zones[name+".test."] = mockdns.Zone{MX: []net.MX{{Host: "mail.gateway.test."}}}
	}
	w.startProvider(b, "127.0.1.1", mailsim.ProviderConfig{Domain: "tenant.test", Aliases: aliases, Users: users, Relay: &mailsim.Relay{}})
	gateway := w.startProvider(b, "127.0.1.2", mailsim.ProviderConfig{Domain: "gateway.test", Aliases: aliases, Relay: &mailsim.Relay{Backend: "mail.tenant.test"}})
	for i, name := range outsiders {
		w.startProvider(b, fmt.Sprint("127.0.1.", 3+i), mailsim.ProviderConfig{Domain: name + ".test", Users: outsideUsers, Relay: &mailsim.Relay{}})
	}
	w.startResolvers(b)

	roots := filepath.Join(b.TempDir(), "ca.pem")
	noError(b, os.WriteFile(roots, ca.CertPEM(), 0o600))
	b.Setenv("SSL_CERT_FILE", roots)
	return gateway
}

func raiseLoopback(b *testing.B) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	noError(b, err)
	defer unix.Close(socket)

	request, err := unix.NewIfreq("lo")
	noError(b, err)
	request.SetUint16(unix.IFF_UP)
	noError(b, unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request))
}

// startProvider starts a provider on the usual ports of an address. It holds each mail for a second.
func (w *island) startProvider(b *testing.B, ip string, cfg mailsim.ProviderConfig) *mailsim.Provider {
	w.zones[cfg.Domain+"."] = mockdns.Zone{MX: []net.MX{{Host: "mail." + cfg.Domain + "."}}}
	w.zones["mail."+cfg.Domain+"."] = mockdns.Zone{A: []string{ip}}

	cfg.CA = w.ca
	cfg.MX = ip + ":25"
	cfg.SMTPS = ip + ":465"
	cfg.Submission = ip + ":587"
	cfg.IMAPS = ip + ":993"
	cfg.Relay.Dial = new(net.Dialer).DialContext
	cfg.Relay.LookupMX = func(domain string) (hosts []string, exists bool) {
		zone, exists := w.zones[domain+"."]
		for _, mx := range zone.MX {
			hosts = append(hosts, strings.TrimSuffix(mx.Host, "."))
		}
		return hosts, exists
	}

	p, err := mailsim.StartProvider(cfg)
	noError(b, err)
	b.Cleanup(func() { _ = p.Close() }) // the hosts were killed in mid-session
	p.Set(mailsim.Delay(time.Second))
	return p
}

func (w *island) startResolvers(b *testing.B) {
	handler, err := mockdns.NewServerWithLogger(w.zones, log.New(io.Discard, "", 0), false)
	noError(b, err)
	b.Cleanup(func() { handler.Close() })

	for _, ip := range resolvers {
		conn, err := net.ListenPacket("udp", ip+":53")
		noError(b, err)
		b.Cleanup(func() { conn.Close() })
		go func() { _ = miekg.ActivateAndServe(nil, conn, handler) }() // it ends with conn
	}

	conf := filepath.Join(b.TempDir(), "resolv.conf")
	noError(b, os.WriteFile(conf, []byte("nameserver "+resolvers[0]+"\n"), 0o644))
	noError(b, unix.Mount(conf, "/etc/resolv.conf", "", unix.MS_BIND, ""))
}

// meter forwards TCP connections, and counts their bytes in both directions, with the headers of TCP and IP.
type meter struct {
	bytes sync.Map // *net.TCPConn to uint64
}

// forward passes the connections to one address on to another.
func (m *meter) forward(b *testing.B, from, to string) {
	listener, err := net.Listen("tcp", from)
	noError(b, err)
	b.Cleanup(func() { listener.Close() })

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go m.pass(conn.(*net.TCPConn), to)
		}
	}()
}

func (m *meter) pass(caller *net.TCPConn, to string) {
	defer caller.Close()
	callee, err := net.Dial("tcp", to)
	if err != nil {
		return
	}

	m.read(caller)
	defer m.read(caller)
	go func() {
		_, _ = io.Copy(callee, caller) // any error ends the connection
		callee.Close()
	}()
	_, _ = io.Copy(caller, callee)
}

// read notes the kernel's count for a connection. A closed one keeps its last count.
func (m *meter) read(conn *net.TCPConn) {
	const headers = 52 // IPv4, and TCP with timestamps
	raw, err := conn.SyscallConn()
	if err != nil {
		return
	}

	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			m.bytes.Store(conn, info.Bytes_sent+info.Bytes_received+headers*uint64(info.Segs_in+info.Segs_out))
		}
	})
}

func (m *meter) total() (sum uint64) {
	for conn := range m.bytes.Range {
		m.read(conn.(*net.TCPConn))
		count, _ := m.bytes.Load(conn)
		sum += count.(uint64)
	}
	return sum
}
