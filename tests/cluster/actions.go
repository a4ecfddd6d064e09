package cluster

import (
	"fmt"
	"net/http"
	"strings"

	"mailquorum/coordinator/web"
	"mailquorum/tests/fake/mailsim"
)

// The region whose network an Action cuts, and its host.
const (
	CutRegion = "ap-south"
	CutHost   = CutRegion + ".monitor.test"
)

// Action is something that a user of the demo can do to the world.
type Action struct {
	Key   string // the letter to type
	Label string
	Do    func(w *World) error
}

// Actions are all of them.
var Actions = []Action{
	{"h", "hold the mail at the gateway", func(w *World) error { w.Gateway.Set(mailsim.Hold); return nil }},
	{"r", "release it, deliver as usual", func(w *World) error { w.Gateway.Release(); return nil }},
	{"l", "lose all mail there silently", func(w *World) error { w.Gateway.Set(mailsim.Drop); return nil }},
	{"s", "close the tenant's SMTP ports", func(w *World) error { return w.Tenant.SetSMTPDown(true) }},
	{"S", "open its SMTP ports", func(w *World) error { defer w.Flush(); return w.Tenant.SetSMTPDown(false) }},
	{"i", "close its IMAP ports", func(w *World) error { return w.Tenant.SetIMAPDown(true) }},
	{"I", "open its IMAP ports", func(w *World) error { return w.Tenant.SetIMAPDown(false) }},
	{"c", "pull the cable of " + CutRegion, func(w *World) error { w.Network.Isolate(CutHost, true); return nil }},
	{"C", "plug it in again", func(w *World) error { w.Network.Isolate(CutHost, false); return nil }},
}

// CutFromTenant takes from a region its way to the mailbox provider, or gives it back. It keeps all other connections.
func (w *World) CutFromTenant(region string, isCut bool) {
	w.Network.Cut(w.Hosts[region].Name, tenantHost, isCut)
	if isCut {
		w.Tenant.CutIMAP() // else an idle connection hides the fault for up to five minutes
	}
}

// Buttons returns a button for each action.
func Buttons() (all []web.Button) {
	for i, a := range Actions {
		all = append(all, web.Button{Label: strings.ToUpper(a.Label[:1]) + a.Label[1:], Path: fmt.Sprintf("/demo/%d", i)})
	}
	return all
}

// ButtonHandler serves a status page, and calls act for its buttons. It rejects cross-origin requests.
func ButtonHandler(page http.Handler, act func(Action) error) http.Handler {
	mux := http.NewServeMux()
	for i, button := range Buttons() {
		mux.HandleFunc("POST "+button.Path, func(rw http.ResponseWriter, r *http.Request) {
			if err := act(Actions[i]); err != nil {
				http.Error(rw, err.Error(), http.StatusInternalServerError)
				return
			}
			http.Redirect(rw, r, "/", http.StatusSeeOther)
		})
	}
	mux.Handle("/", page)
	return http.NewCrossOriginProtection().Handler(mux)
}
