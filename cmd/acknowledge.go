package cmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

func newIncidentsAcknowledge() *cobra.Command {
	var s remarkClient
	cmd := &cobra.Command{
		Use:   "acknowledge INCIDENT",
		Short: "Say that you are working on an alert, and end its reminders",
		Long: `Say that you are working on an alert, and end its reminders.

This covers the incident's alerts in the chat rooms for which they are due by now. Those
rooms hear once who has acknowledged them. Unlike a silence, it holds nothing else back:
updates and the resolve still come, and a later alert has reminders again.

It does not reach a pager. If you have one, acknowledge the alert there too. The alert is
no longer repeated to the pager, so it does not return if it is closed there.
An incident without an open alert cannot be acknowledged.`,
		Example: "  mailquorum incidents acknowledge delivery/mimecast/3 --text 'calling Mimecast'",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.sendRemark(cmd, api.Remark{Kind: api.Acknowledged, Incident: args[0]}, func(r api.Remark) string {
				return strings.TrimSpace(fmt.Sprintf("%s has acknowledged the alert for %s. %s %s",
					r.Author, r.Incident, wording.RemindersEnd, wording.NotAtPagers(r.Pagers)))
			})
		},
	}

	s.addFlags(cmd)
	return cmd
}
