package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"mailquorum/coordinator/web"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/config"
	"mailquorum/internal/wait"
	"mailquorum/setup"
)

// startServers opens the HTTP ports. Each has its own audience: see config.HTTP. The main port answers last, so a
// script that waits for it can use the others at once.
func (p *process) startServers(a *assembly) error {
	n := a.plan.node
	l, err := p.mainPort.listen(n.Region.Listen)
	if err != nil {
		return fmt.Errorf("listening for HTTP: %w. Choose another address with http.listen, or the region's listen", err)
	}
	if err := p.openOptionalPorts(a); err != nil {
		l.Close()
		return err
	}

	pages := alsoBelow(rootPath(n), checkHost(a.mux, n, l.Addr()))
	a.cleanups = append(a.cleanups, node.StartHTTP(l, pages, a.log))
	return nil
}

// openOptionalPorts fails if it cannot open a port that a reload has just added. It keeps trying any other.
func (p *process) openOptionalPorts(a *assembly) (err error) {
	a.optionalPorts, err = p.listOptionalPorts(a)
	if err != nil {
		return err
	}

	for _, port := range a.optionalPorts {
		err := port.open()
		if err != nil && port.isNew {
			return fmt.Errorf("opening %s: %w", port.setting, err)
		}
		if err != nil {
			a.log.Error("cannot open "+port.setting+": monitoring goes on, and the port is tried again", "err", err)
			a.background = append(a.background, port.retry)
		}
		a.cleanups = append(a.cleanups, port.close)
	}
	return nil
}

// listOptionalPorts returns those that the file asks of this node.
//
// A faulty web.yml refuses the reload that adds the login's port. Later it only keeps that port closed, which the node
// reports, because alerting must go on.
func (p *process) listOptionalPorts(a *assembly) (ports []*optionalPort, _ error) {
	now := a.plan.node.File.HTTP
	before := cmp.Or(p.previous, a.plan).node.File.HTTP
	add := func(setting, address, addressBefore string, serve func(net.Listener) (stop func())) *optionalPort {
		isNew := address != addressBefore
		port := &optionalPort{setting: setting, address: address, isNew: isNew, listen: p.Network.listen, serve: serve}
		ports = append(ports, port)
		return port
	}

	if now.MetricsListen != "" {
		metrics := http.NewServeMux()
		a.Node.HandleHealth(metrics)
		add("http.metrics_listen", now.MetricsListen, before.MetricsListen, func(l net.Listener) func() {
			return node.StartHTTP(l, metrics, a.log.With("view", "metrics"))
		})
	}
	if now.PublicListen != "" && a.public != nil {
		port := add("http.public_listen", now.PublicListen, before.PublicListen, func(l net.Listener) func() {
			return node.StartHTTP(l, a.public, a.log.With("view", "public"))
		})
		port.listen = p.publicPort.listen
	}
	if a.Coordinator == nil || !p.shouldHaveLogin(a.plan) {
		return ports, nil
	}

	file := node.LoginFile(p.Host.ConfigPath(setup.LoginFile))
	if err := file.Check(); err != nil {
		if now.LoginListen != before.LoginListen {
			return nil, fmt.Errorf("http.login_listen needs %w. %s", err, setup.LoginFileAdvice)
		}
		a.isLoginClosed.Store(true)
		a.log.Error("nobody can log in: http.login_listen stays closed", "err", err, "hint", "fix the file, and reload")
		return ports, nil
	}

	pages := alsoBelow(rootPath(a.plan.node), a.mux)
	serve := func(w http.ResponseWriter, r *http.Request, user string) { pages.ServeHTTP(w, web.WithUser(r, user)) }
	add("http.login_listen", now.LoginListen, before.LoginListen, func(l net.Listener) func() {
		return file.StartHTTP(l, serve, a.log.With("view", "login"))
	})
	return ports, nil
}

// shouldHaveLogin reports whether this host is meant to serve the login. Since apply does not copy web.yml, a host that
// has joined is not, until it gets that file or the links in alerts may lead to it.
func (p *process) shouldHaveLogin(plan *plan) bool {
	if plan.node.File.HTTP.LoginListen == "" {
		return false
	}

	isMissing := func(path string) bool {
		_, err := os.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	}
	hasOnlyJoined := !plan.isAlone && isMissing(p.Host.File)
	return !hasOnlyJoined || plan.node.MayBeLinkedTo() || !isMissing(p.Host.ConfigPath(setup.LoginFile))
}

// optionalPort is an HTTP port without which mail can still be tested. Its address may be missing for a while, as that
// of a VPN is after a reboot. Only failure is safe for concurrent use.
type optionalPort struct {
	setting, address string
	isNew            bool // this reload adds or changes the address, so somebody is there to correct it
	listen           func(address string) (net.Listener, error)
	serve            func(net.Listener) (stop func())

	stop    func()                          // nil while it is closed
	failure atomic.Pointer[wire.ClosedPort] // nil while it is open
}

func (o *optionalPort) open() error {
	l, err := o.listen(o.address)
	if err != nil {
		o.failure.CompareAndSwap(nil, &wire.ClosedPort{Setting: o.setting, Reason: err.Error(), Since: time.Now().Unix()})
		return err
	}

	o.stop = o.serve(l)
	o.failure.Store(nil)
	return nil
}

// retry tries to open the port until that succeeds, or ctx ends.
func (o *optionalPort) retry(ctx context.Context) {
	for wait.For(ctx, retryPause) {
		if o.open() == nil {
			return
		}
	}
}

func (o *optionalPort) close() {
	if o.stop != nil {
		o.stop()
	}
}

// listClosedPorts returns the optional ports that cannot be opened.
func (a *assembly) listClosedPorts() (closed []wire.ClosedPort) {
	for _, port := range a.optionalPorts {
		if failure := port.failure.Load(); failure != nil {
			closed = append(closed, *failure)
		}
	}
	return closed
}

// rootPath returns the path of http.url without a final slash.
func rootPath(n *config.Node) string {
	u, err := url.Parse(n.URL)
	if err != nil {
		return ""
	}
	return strings.TrimSuffix(u.Path, "/")
}

// alsoBelow serves each path of h below root too. So the links work whether or not a proxy removes root.
func alsoBelow(root string, h http.Handler) http.Handler {
	below := http.StripPrefix(root, h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, root+"/") {
			below.ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// checkHost lets only the names in the file, and the machine's own, reach the server at a listener's address.
func checkHost(h http.Handler, n *config.Node, listener net.Addr) http.Handler {
	own, _ := os.Hostname()
	hosts := []string{own}
	for _, address := range []string{n.URL, n.File.HTTP.PublicURL, "//" + n.Region.Listen, "//" + n.Region.Address} {
		if u, err := url.Parse(address); err == nil {
			hosts = append(hosts, u.Hostname())
		}
	}

	exempt := []string{"/hooks/"} // their requests are signed
	if tcp, ok := listener.(*net.TCPAddr); ok && !tcp.IP.IsLoopback() {
		exempt = append(exempt, "/metrics", "/-/healthy", "/-/ready") // Prometheus may know the host by any name
	}
	return node.CheckHost(h, hosts, exempt)
}
