package cmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

func newAnnounce() *cobra.Command {
	var s remarkClient
	var end string
	cmd := &cobra.Command{
		Use:   "announce DOMAIN|all TEXT...",
		Short: "Tell your users about trouble that the monitor cannot see",
		Long: `Shows a text in the public view and its feed, without your name, until you end it.
It needs no incident, holds back no alert and changes no uptime. "all" stands for the
domains that are monitored now.
mailquorum status lists the announcements with their IDs.`,
		Example: `  mailquorum announce example.com "Outlook cannot connect. Please use webmail."
  mailquorum announce --end ID`,
		Args: args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			hasText := len(args) > 1 || len(args) == 1 && s.text != ""
			switch {
			case end != "" && len(args) == 0:
				return s.endAnnouncement(cmd, end)
			case end != "":
				return usageErrorf(`expected a domain or "all", and then the text; or only --end ID`)
			case !hasText:
				return argumentError(cmd, args)
			case len(args) > 1 && s.text != "":
				return usageErrorf("the text is given twice: put it after the domain, or into --text")
			}

			r := api.Remark{Kind: api.Announcement, Text: strings.Join(args[1:], " ")}
			if args[0] != "all" {
				r.Services = args[:1]
			}
			return s.publishText(cmd, r, func(r api.Remark, readers string) string {
				return "The announcement is public for the users of " + readers + ". To end it: mailquorum announce --end " + r.ID
			})
		},
	}

	s.addFlags(cmd)
	s.addConfirmFlag(cmd)
	cmd.Flag("text").Usage = "the public text, instead of TEXT"
	cmd.Flags().StringVar(&end, "end", "", "end the announcement with this `ID`")
	return cmd
}

// endAnnouncement checks the ID first, because the same request would end a silence.
func (s *remarkClient) endAnnouncement(cmd *cobra.Command, id string) error {
	var status api.Status
	if _, err := s.get(cmd.Context(), "api/v1/status", &status); err != nil {
		return err
	}
	if !slices.ContainsFunc(status.Announcements, func(r api.Remark) bool { return r.ID == id }) {
		return usageErrorf("--end: no current announcement has the ID %q; `mailquorum status` lists them", id)
	}
	return s.sendRemark(cmd, api.Remark{Kind: api.End, Of: id}, func(r api.Remark) string {
		return describeEnd(status, r)
	})
}

// describeEnd confirms a remark of kind api.End. The status is from before it.
func describeEnd(status api.Status, end api.Remark) string {
	if end.Withdraws {
		return wording.Confirmations[wording.FormOutcome(end)]
	}

	if !end.At.IsZero() {
		return "Withdrew the maintenance " + end.Of + ". Its minutes count in the SLA reports again."
	}

	const effect = "Its alerts are on again, unless another silence or maintenance holds them back."
	i := slices.IndexFunc(status.Silences, func(r api.Remark) bool { return r.ID == end.Of })
	if i < 0 { // it has only just reached this coordinator
		return "Ended " + end.Of + ". " + effect
	}

	r := status.Silences[i]
	if r.From.After(status.Now) {
		return "Cancelled the " + describeSilence(status, r) + ", which had not begun."
	}
	return "Ended the " + describeSilence(status, r) + ".\n" + effect
}

func writeAnnouncements(w io.Writer, domains []api.Domain, s api.Status) {
	for _, r := range s.Announcements {
		since := formatTime(r.Made, s.Now.Location())
		fmt.Fprintf(w, "\n%s\nto end it: mailquorum announce --end %s\n", wording.Announcement(domains, r, since), r.ID)
	}
}
