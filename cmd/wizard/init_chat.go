package wizard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/internal/wording"
	"mailquorum/probes/outbound"
)

// chatFlags describe a chat room.
type chatFlags struct{ url, kind, use string }

func (o *chatFlags) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.url, "chat", "", "URL of a chat room's incoming webhook, as `file:PATH` or env:NAME")
	f.StringVar(&o.use, "chat-for", "", "`WHAT` the room gets: alerts, tickets or both; default: both")
	f.StringVar(&o.kind, "chat-type", "",
		"`TYPE` of the room, if its URL does not show it: "+describeRoomTypes())
}

func listRoomTypes() (names []string) {
	for _, t := range config.ChatRoomTypes {
		names = append(names, string(t))
	}
	return names
}

func describeRoomTypes() string {
	return strings.Join(listRoomTypes(), ", ") + "; Mattermost takes slack"
}

// chatRoom is a chat room, and what it gets. The zero value means none.
type chatRoom struct {
	config.NodeDestination
	getsAlerts, getsTickets bool
}

// ask asks for what the flags leave open. At a terminal it offers to send a test message.
func (o chatFlags) ask(w *domainWizard) (room chatRoom, err error) {
	if o.url == "" && isInteractive(w.cmd) {
		w.cmd.PrintErrln("\nAlerts of outages go to a chat room or PagerDuty. Tickets, which can wait, go to\n" +
			"the room or by mail. For a trial, set up only tickets: alerts then go there too.")
	}

	err = w.runStep("skip", func() (err error) {
		if room.NodeDestination, err = o.askDestination(w.cmd); err != nil {
			return err
		}

		q := question{flag: "--chat-for", text: "What the room gets (alerts, tickets, both)", suggestion: "both"}
		use, err := q.askChoice(w.cmd, o.use, "alerts", "tickets", "both")
		room.getsAlerts, room.getsTickets = use != "tickets", use != "alerts"
		if err != nil || !isInteractive(w.cmd) || !w.sendsCanaries() {
			return err
		}
		return offerTestMessage(w, room.NodeDestination)
	}, func() { room = chatRoom{} })

	if errors.Is(err, errSkipped) {
		err = nil
	}
	return room, err
}

// askDestination returns errSkipped if the user has no chat room.
func (o chatFlags) askDestination(cmd *Console) (d config.NodeDestination, err error) {
	var found config.ChatRoom
	q := question{flag: "--chat", text: "Webhook URL of a chat room, such as Slack or Teams (Enter to skip)"}
	q.isOptional = o == chatFlags{}
	q.check = func(answer string) (err error) {
		if found, err = config.RecognizeChatRoom(secret.New(answer)); err == nil && found.Service == "" {
			d.Allow, err = findPrivateAddresses(cmd, found.URL)
		}
		return err
	}
	if answer, err := q.askSecret(cmd, o.url); err != nil || answer.Empty() {
		return d, cmp.Or(err, errSkipped)
	}

	d.Name, d.Secret, d.Type = roomName, found.URL, found.Type
	if found.Warning != "" {
		cmd.PrintErrf("Warning: %s.\n", found.Warning)
	}
	if found.Service != "" {
		cmd.PrintErrf("According to its URL, the room is in %s.\n", found.Service)
		return d, nil
	}

	q = question{flag: "--chat-type", text: "Type of the room (" + describeRoomTypes() + ")"}
	kind, err := q.askChoice(cmd, o.kind, listRoomTypes()...)
	d.Type = config.DestinationType(kind)
	return d, err
}

// findPrivateAddresses returns the addresses that the file must allow for a chat server in the user's own network.
func findPrivateAddresses(cmd *Console, webhook secret.Secret) (private []string, err error) {
	u, _ := url.Parse(webhook.RevealValue()) // it has been checked
	ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Second)
	defer cancel()

	addresses, _ := cmd.resolver().LookupHost(ctx, u.Hostname()) // behind a proxy, public names may not resolve
	for _, address := range append(addresses, u.Hostname()) {
		if a, err := netip.ParseAddr(address); err == nil && !outbound.IsPublic(a) && !slices.Contains(private, address) {
			private = append(private, address)
		}
	}
	if private == nil && u.Scheme == "http" {
		return nil, errors.New("expected https://, because that server is not in a private network")
	}
	return private, nil
}

func offerTestMessage(w *domainWizard, d config.NodeDestination) error {
	if answer, err := choose(w.cmd, "Post a test message there now", "yes", "no"); err != nil || answer == "no" {
		return err
	}

	node := &config.Node{File: w.draft.File, Destinations: []config.NodeDestination{d}}
	rooms, err := w.cmd.Network.Destinations(node, 1, nil)
	if err != nil {
		return err
	}

	e := notify.NewEvent(time.Now(), api.AlertID{}, notify.Test, "mailquorum", wording.ChatRoomTest(w.name))
	e.Action = store.Trigger
	if err := rooms[0].Send(w.cmd.Context(), e); err != nil {
		w.cmd.PrintErrf("The room has not accepted it: %s\n", strings.TrimSpace(err.Error()))
		return fmt.Errorf("%w in the chat room", errCanaryFailed)
	}
	w.cmd.PrintErrln("The message was accepted. Check that the room shows it.")
	return nil
}
