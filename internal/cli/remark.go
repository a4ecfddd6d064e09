package cli

import (
	"cmp"
	"fmt"
	"os"
	osuser "os/user"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
	"mailquorum/internal/config"
)

// remarkClient sends a person's remark: an acknowledgement, note, silence or maintenance window.
type remarkClient struct {
	client
	tokenRef string
	author   string
	text     string
}

func (s *remarkClient) addFlags(cmd *cobra.Command) {
	s.client.addFlags(cmd, 10*time.Second)
	cmd.Flags().StringVar(&s.tokenRef, "token", "env:MAILQUORUM_TOKEN", "the coordinator's secret api-token, as `file:PATH` or env:NAME; not needed on its own host")
	cmd.Flags().StringVar(&s.author, "author", "", "your name; default: $SUDO_USER or $USER")
	cmd.Flags().StringVarP(&s.text, "text", "m", "", "a reason or comment")
}

// sendRemark sends r and prints the text that done makes of the stored remark.
func (s *remarkClient) sendRemark(cmd *cobra.Command, r api.Remark, done func(api.Remark) string) (err error) {
	if s.token.Empty() || cmd.Flags().Changed("token") {
		if s.token, err = readSecretFlag(s.tokenRef); err != nil {
			return usageErrorf("--token: %v", err)
		}
	}
	r.Author = cmp.Or(s.author, os.Getenv("SUDO_USER"), os.Getenv("USER"), user())
	r.Text = cmp.Or(r.Text, s.text)
	var out api.Remark
	if err := s.post(cmd.Context(), "api/v1/remarks", r, &out); err != nil {
		return err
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

// parseTime reads a time: RFC 3339, "2006-01-02 15:04" in UTC, or "15:04" of today, UTC.
func parseTime(flag, s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if t, ok := config.ParseTime(s); ok {
		return t, nil
	}
	if t, err := time.Parse("15:04", s); err == nil {
		day := now.UTC().Truncate(24 * time.Hour)
		return day.Add(time.Duration(t.Hour())*time.Hour + time.Duration(t.Minute())*time.Minute), nil
	}
	return time.Time{}, usageErrorf("--%s %q: want a time such as 12:15 (today, UTC), \"2026-11-20 12:15\" (UTC) or 2026-11-20T12:15:00+01:00", flag, s)
}

func newIncidentsAck() *cobra.Command {
	var s remarkClient
	var at string
	cmd := &cobra.Command{
		Use:     "ack delivery/PROVIDER/N",
		Short:   "Note when the provider acknowledged an incident",
		Example: "  mailquorum incidents ack delivery/mimecast/3 --at 12:15 --text 'status page, first post'",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := parseTime("at", at, time.Now())
			if err != nil {
				return err
			}
			return s.sendRemark(cmd, api.Remark{Kind: api.Acknowledged, Incident: args[0], At: t}, func(r api.Remark) string {
				return fmt.Sprintf("%s: acknowledged by the provider at %s", r.Incident, formatTime(r.At))
			})
		},
	}
	s.addFlags(cmd)
	cmd.Flags().StringVar(&at, "at", "", "when, as 12:15 (today, UTC) or \"2026-11-20 12:15\"; default: now")
	return cmd
}

func newIncidentsNote() *cobra.Command {
	var s remarkClient
	cmd := &cobra.Command{
		Use:   "note delivery/PROVIDER/N TEXT...",
		Short: "Add a note to the timeline of an incident",
		Args:  args(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.sendRemark(cmd, api.Remark{Kind: api.Note, Incident: args[0], Text: strings.Join(args[1:], " ")}, func(r api.Remark) string {
				return r.Incident + ": noted"
			})
		},
	}
	s.addFlags(cmd)
	return cmd
}

// newQuiet returns the command silence or maintenance.
func newQuiet(kind, short, effect string) *cobra.Command {
	var s remarkClient
	var from, until string
	var duration time.Duration
	cmd := &cobra.Command{
		Use:   kind + " SERVICE|all",
		Short: short,
		Long: short + `.

Nobody is paged about the service meanwhile. An incident that is still open at the
end pages then. The people who would be paged get a notification now. The limit
is 7 days. ` + effect,
		Args: args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := api.Remark{Kind: kind, Service: args[0]}
			if r.Service == "all" {
				r.Service = ""
			}
			var err error
			if r.From, err = parseTime("from", from, time.Now()); err != nil {
				return err
			}
			if r.Until, err = parseTime("until", until, time.Now()); err != nil {
				return err
			}
			switch {
			case r.Until.IsZero() && duration == 0:
				return usageErrorf("want an end: --until or --for")
			case !r.Until.IsZero() && duration > 0:
				return usageErrorf("want one end: --until or --for, not both")
			}
			if duration > 0 {
				r.Until = cmp.Or(r.From, time.Now()).Add(duration).UTC()
			}
			if kind == api.Silence && r.Until.Before(time.Now()) {
				return usageErrorf("this silence would have ended at %s: want an end in the future", formatTime(r.Until))
			}
			return s.sendRemark(cmd, r, func(r api.Remark) string {
				return fmt.Sprintf("%s of %s from %s until %s\nto end it early: mailquorum resume %s", kind, cmp.Or(r.Service, "all services"), formatTime(r.From), formatTime(r.Until), r.ID)
			})
		},
	}
	s.addFlags(cmd)
	cmd.Flags().StringVar(&from, "from", "", "when it begins, as 22:00 (today, UTC) or \"2026-11-20 22:00\"; default: now")
	cmd.Flags().StringVar(&until, "until", "", "when it ends")
	durationFlag(cmd, &duration, "for", 0, "how long it lasts, instead of --until")
	return cmd
}

func newResume() *cobra.Command {
	var s remarkClient
	cmd := &cobra.Command{
		Use:   "resume ID",
		Short: "End a silence or maintenance early",
		Long: `Ends a silence or maintenance: open incidents then page at once.
mailquorum status lists the IDs.`,
		Args: args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.sendRemark(cmd, api.Remark{Kind: api.End, Of: args[0]}, func(api.Remark) string { return "ended: people are paged again" })
		},
	}
	s.addFlags(cmd)
	return cmd
}
