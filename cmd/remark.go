package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	osuser "os/user"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/cmd/wizard"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/typed"
	"mailquorum/internal/wording"
)

// remarkClient sends a person's remark: a note, silence or maintenance window.
type remarkClient struct {
	client
	tokenRef string
	author   string
	text     string

	isConfirmed bool // of a public text
}

func (s *remarkClient) addFlags(cmd *cobra.Command) {
	s.client.addFlags(cmd, 10*time.Second)
	cmd.Flags().StringVar(&s.tokenRef, "token", "env:MAILQUORUM_TOKEN",
		"the coordinator's secret api-token, as `file:PATH` or env:NAME; not needed with sudo on its own host")
	cmd.Flags().StringVar(&s.author, "author", "", "your name; default: $SUDO_USER or $USER")
	cmd.Flags().StringVarP(&s.text, "text", "m", "", "a reason or comment")
}

// addConfirmFlag is for the commands that publish a text.
func (s *remarkClient) addConfirmFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.isConfirmed, "confirm", false, "publish the text even if it names one customer to another")
}

// publishText sends an update or an announcement. done also gets the domains whose users can read it.
func (s *remarkClient) publishText(cmd *cobra.Command, r api.Remark, done func(r api.Remark, readers string) string) error {
	r.AreNamesChecked = s.isConfirmed
	err := s.sendRemark(cmd, r, func(r api.Remark) string { return done(r, s.nameReaders(cmd, r)) })
	if err != nil && strings.HasSuffix(err.Error(), api.ErrNamesCustomer.Error()) {
		return fmt.Errorf("%w with --confirm", err)
	}
	return err
}

// nameReaders names each domain whose users can read a text that was published, unless those are all of many.
func (s *remarkClient) nameReaders(cmd *cobra.Command, r api.Remark) string {
	var status api.Status
	switch _, err := s.get(cmd.Context(), "api/v1/status", &status); {
	case len(r.Services) == 0 && r.Kind == api.Update: // a host of 0.9.2 does not say
		return "all affected domains"
	case err != nil:
		return cmp.Or(r.ServiceNames(), "all domains")
	}

	domains := status.Domains()
	if readers := wording.ListReaders(domains, r); len(readers) > api.MaxListed && len(readers) < len(domains) {
		return strings.Join(readers, ", ")
	}
	return wording.NameReaders(domains, r)
}

// sendRemark sends r and prints the text that done makes of the stored remark.
func (s *remarkClient) sendRemark(cmd *cobra.Command, r api.Remark, done func(api.Remark) string) (err error) {
	hasLogin := !s.token.Empty() || os.Getenv(loginVariable) != ""
	if !hasLogin || cmd.Flags().Changed("token") {
		s.token, err = wizard.ReadSecretFlag(s.tokenRef)
		if err != nil && s.needsRoot && !cmd.Flags().Changed("token") {
			return usageErrorf("you may not read the monitor's files on this host: run this command with sudo. "+
				"Otherwise it needs --token (%v)", err)
		}
		if err != nil {
			return usageErrorf("--token: %v", err)
		}
	}

	r.Author = cmp.Or(s.author, os.Getenv("SUDO_USER"), os.Getenv("USER"), user())
	r.Text = cmp.Or(r.Text, s.text)
	var out api.Remark
	switch err := s.post(cmd.Context(), "api/v1/remarks", r, &out); {
	case errors.Is(err, api.ErrNotSaved):
		defer fmt.Fprintln(cmd.ErrOrStderr(),
			"Warning: this has taken effect, but the host cannot write it to its disk yet. "+
				"It keeps trying. Check the disk before you restart the host.")
	case err != nil:
		return s.noIncident(cmd.Context(), r.Incident, err)
	}

	_, err = fmt.Fprintln(cmd.OutOrStdout(), replaceUnprintable(done(out)))
	return err
}

// user returns the name of the process's user.
func user() string {
	u, err := osuser.Current()
	if err != nil {
		return "unknown"
	}
	return u.Username
}

// formatZoned formats t in the location of now.
func formatZoned(t, now time.Time) string {
	t = t.In(now.Location())
	day := ""
	for ahead, word := range map[int]string{-1: " (yesterday)", 0: " (today)", 1: " (tomorrow)"} {
		if now.AddDate(0, 0, ahead).Format(time.DateOnly) == t.Format(time.DateOnly) {
			day = word
		}
	}
	return t.Format("Mon 2006-01-02 15:04 MST") + day
}

func newIncidentsNote() *cobra.Command {
	var s remarkClient
	var isPublic bool
	var corrects, confirmed string
	var services []string
	cmd := &cobra.Command{
		Use:   "note delivery/PROVIDER/N TEXT...",
		Short: "Add a note to the timeline of an incident, or an update to its public view",
		Example: `  mailquorum incidents note delivery/mimecast/3 "Case 4711 is open."
  mailquorum incidents note delivery/mimecast/3 --public "We have called the provider."
  mailquorum incidents note delivery/mimecast/3 --provider-confirmed-at 12:15 "on its status page"`,
		Args: args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := api.Remark{Kind: api.Note, Incident: args[0], Text: strings.Join(args[1:], " "), Of: corrects}
			r.Services = services
			switch {
			case !isPublic && (corrects != "" || services != nil || s.isConfirmed):
				return usageErrorf("--corrects, --domain and --confirm need --public")
			case confirmed != "" && isPublic:
				return usageErrorf("--provider-confirmed-at is only for the report: " +
					"tell your users in a second command, with --public")
			case confirmed != "":
				return s.sendConfirmation(cmd, r, confirmed)
			case len(args) < 2 && corrects != "":
				return usageErrorf(`the text is missing: write it after the incident's ID, or "" to withdraw the update`)
			case len(args) < 2:
				return argumentError(cmd, args)
			case isPublic:
				r.Kind = api.Update
				return s.publishText(cmd, r, describeUpdate)
			}
			return s.sendRemark(cmd, r, func(r api.Remark) string { return r.Incident + ": noted" })
		},
	}

	s.addFlags(cmd)
	s.addConfirmFlag(cmd)
	cmd.Flags().BoolVar(&isPublic, "public", false, "show the text on the public view and in its feed, without your name")
	cmd.Flags().StringSliceVar(&services, "domain", nil,
		"show it only to the users of this `DOMAIN`; default: to those of the domains that are affected now")
	cmd.Flags().StringVar(&corrects, "corrects", "",
		"replace the text of the update with this `ID`; an empty text withdraws it")
	cmd.Flags().StringVar(&confirmed, "provider-confirmed-at", "",
		"record for the report the `TIME` at which the provider confirmed its outage: now, 12:15 or \"2026-11-20 12:15\"; "+
			"give it again to correct it, or none to withdraw it")
	return cmd
}

func describeUpdate(r api.Remark, readers string) string {
	if r.Text == "" {
		return r.Incident + ": the update is withdrawn"
	}
	return r.Incident + ": published for the users of " + readers + ". To correct it, add --corrects " + cmp.Or(r.Of, r.ID)
}

// sendConfirmation turns a note into the record of when the provider confirmed the incident. at is a time, or "none".
func (s *remarkClient) sendConfirmation(cmd *cobra.Command, r api.Remark, at string) error {
	r.Kind = api.ProviderConfirmed
	if _, r.Withdraws = typed.Keyword(at, "none"); r.Withdraws {
		return s.sendRemark(cmd, r, func(r api.Remark) string {
			return r.Incident + ": the provider's confirmation is withdrawn"
		})
	}

	now, err := s.askTime(cmd.Context())
	if err != nil {
		return err
	}
	if r.At, err = api.ParsePast(at, now); err != nil {
		return usageErrorf("--provider-confirmed-at: %v, or now, or none to withdraw it", err)
	}
	return s.sendRemark(cmd, r, func(r api.Remark) string {
		return fmt.Sprintf("%s: the report now says that the provider confirmed it at %s. This is not public.",
			r.Incident, formatZoned(r.At, now))
	})
}

// newSilence returns the command silence or maintenance.
func (s *remarkClient) newSilence(kind, short, effect string) *cobra.Command {
	var from, until, length string
	cmd := &cobra.Command{
		Use:   kind + " DOMAIN|SERVICE|PROVIDER...|all",
		Short: short,
		Long: short + `.

No alerts are sent for the service during that time. If mail is still failing at
the end, an alert that was held back is sent then. The destinations for tickets are told
when it begins. The limit is 7 days. The name of a gateway or mailbox provider stands for
all mail that passes through it. ` + effect,
		Args: args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if until+length == "" {
				return usageErrorf("say how long it lasts, as in `mailquorum %s %s`", kind, suggestLength(args, from))
			}
			if err := api.CheckSpan(from, until, length); err != nil {
				return usageErrorf("--from, --until and --for: %v", err)
			}

			var status api.Status
			_, err := s.get(cmd.Context(), "api/v1/status", &status)
			if err != nil {
				return err
			}
			now := status.Now.In(api.LoadZone(status.Zone))

			r := api.Remark{Kind: kind}
			if !slices.Equal(args, []string{"all"}) {
				r.Services = args
			}
			r.From, r.Until, err = api.ParseSpan(from, until, length, now)
			if err != nil {
				return err
			}

			return s.sendRemark(cmd, r, func(r api.Remark) string {
				hint := "to end it early: mailquorum resume " + r.ID
				if !now.Before(r.Until) {
					hint = "it is over already, so it changes only the reports; your team is told of that\n" +
						"to take it back: mailquorum maintenance --withdraw " + r.ID
				}
				return describeSilence(status, r) + "\n" + s.describeLongerPause(cmd, r, now) + hint
			})
		},
	}

	s.addFlags(cmd)
	cmd.Flags().StringVar(&from, "from", "",
		`when it begins, as 22:00 or "Sat 22:00" (the next one), or "2026-11-20 22:00", in the monitor's zone; default: now`)
	cmd.Flags().StringVar(&until, "until", "", "when it ends; 02:00 means the first after its start")
	cmd.Flags().StringVar(&length, "for", "", "how long it lasts, as 90m, 4h or 2d, instead of --until")
	return cmd
}

// describeLongerPause returns a line if other windows keep the alerts off after the end of r. Only a new status shows
// which of them r has replaced.
func (s *remarkClient) describeLongerPause(cmd *cobra.Command, r api.Remark, now time.Time) string {
	var status api.Status
	if _, err := s.get(cmd.Context(), "api/v1/status", &status); err != nil || !now.Before(r.Until) {
		return ""
	}

	if text := wording.LongerPause(status, r, func(t time.Time) string { return formatZoned(t, now) }); text != "" {
		return strings.TrimSpace(text) + "\n"
	}
	return ""
}

// describeSilence names a silence or maintenance by its mail and its times.
func describeSilence(status api.Status, r api.Remark) string {
	now := status.Now.In(api.LoadZone(status.Zone))
	return fmt.Sprintf("%s of %s from %s until %s",
		r.Kind, wording.NameCoverage(status.Domains(), r), formatZoned(r.From, now), formatZoned(r.Until, now))
}

// suggestLength returns the arguments of a silence or maintenance that lacks its length, with one. That may be the last
// argument, if it looks like one.
func suggestLength(args []string, from string) string {
	length, last := "2h", len(args)-1
	if api.CheckSpan("", "", args[last]) == nil && last > 0 {
		args, length = args[:last], args[last]
	}

	line := strings.Join(args, " ")
	if from != "" {
		line += fmt.Sprintf(" --from %q", from)
	}
	return line + " --for " + length
}

func newResume() *cobra.Command {
	var s remarkClient
	cmd := &cobra.Command{
		Use:   "resume DOMAIN|SERVICE|PROVIDER...|all|ID",
		Short: "End a silence or maintenance early",
		Long: `Ends a silence or maintenance. If mail is still failing, an alert that was held back is
sent immediately, and reminders go on.

It takes the same names as mailquorum silence, and ends the one that is in force for them.
If there are several, or if it covers other mail too, it only lists them, and you choose
one by its ID. mailquorum status lists the IDs too.`,
		Args: args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var status api.Status
			if _, err := s.get(cmd.Context(), "api/v1/status", &status); err != nil {
				return err
			}

			id, err := findSilence(cmd.OutOrStdout(), status, args)
			if err != nil {
				return err
			}
			r := api.Remark{Kind: api.End, Of: id}
			return s.sendRemark(cmd, r, func(r api.Remark) string { return describeEnd(status, r) })
		},
	}

	s.addFlags(cmd)
	return cmd
}

// findServices returns the services that a name stands for, as the coordinator finds them for a silence.
func findServices(status api.Status, name string) []string {
	var services []roster.Service
	var all []string
	for _, s := range status.Services {
		services = append(services, roster.Service{Name: s.Name, Provider: s.Provider, Path: s.Path})
		all = append(all, s.Name)
	}

	if name == "all" {
		return all
	}
	return roster.FindServices(services, name)
}

// findSilence returns the ID of the silence or maintenance that a person means by some names, or by that ID. If that
// is not clear, it lists the candidates and returns an error.
func findSilence(w io.Writer, status api.Status, names []string) (id string, err error) {
	var meant []string
	for _, name := range names {
		found := findServices(status, name)

		// Our own IDs have no dot, but one that was signed with a stolen key may.
		isListed := slices.ContainsFunc(status.Silences, func(r api.Remark) bool { return r.ID == name })
		mayBeID := isListed || !strings.Contains(name, ".")
		if found == nil && len(names) == 1 && mayBeID {
			return name, nil
		}
		if found == nil {
			return "", usageErrorf("there is no domain, service or provider %q: "+
				"give the names that the silence was entered with, or one ID alone", name)
		}
		meant = append(meant, found...)
	}

	var candidates, active []api.Remark
	for _, r := range status.Silences {
		if slices.ContainsFunc(meant, r.Covers) {
			candidates = append(candidates, r)
			if r.IsActive(status.Now) {
				active = append(active, r)
			}
		}
	}

	name := names[0]
	if slices.Contains(names, "all") {
		name = "the monitor"
	} else if len(names) > 1 {
		name = "the mail of " + wording.And(names)
	}

	coversMore := func(s api.Service) bool { return active[0].Covers(s.Name) && !slices.Contains(meant, s.Name) }
	var why string
	switch {
	case len(candidates) == 0:
		return "", fmt.Errorf("%s has no silence and no maintenance, so its alerts are on", name)
	case len(active) == 0:
		why = "no silence or maintenance of " + name + " has begun yet"
	case len(active) > 1:
		why = name + " has several silences or maintenance windows"
	case slices.ContainsFunc(status.Services, coversMore):
		why = "the " + active[0].Kind + " of " + name + " covers other mail too"
	default:
		return active[0].ID, nil
	}

	status.Silences = candidates
	status.Now = status.Now.In(api.LoadZone(status.Zone))
	var list strings.Builder
	writeSilences(&list, status.Domains(), status)
	fmt.Fprintln(w, replaceUnprintable(strings.TrimSpace(list.String()))+"\n")
	return "", fmt.Errorf("nothing was ended, because %s. Choose by the ID", why)
}
