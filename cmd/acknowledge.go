package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

func newIncidentsAcknowledge() *cobra.Command {
	var s remarkClient
	cmd := &cobra.Command{
		Use:   "acknowledge [DOMAIN|INCIDENT]",
		Short: "Say that you are working on an alert, and end its reminders",
		Long: `Say that you are working on an alert, and end its reminders.

Name the incident, or a domain that it affects. If only one alert is open, name nothing.

This covers the incident's alerts in the chat rooms for which they are due by now. Those
rooms hear once who has acknowledged them. Unlike a silence, it holds nothing else back:
updates and the resolve still come, and a later alert has reminders again.

It does not reach a pager. If you have one, acknowledge the alert there too. The alert is
no longer repeated to the pager, so it does not return if it is closed there.
An incident without an open alert cannot be acknowledged.`,
		Example: "  mailquorum incidents acknowledge delivery/mimecast/3 --text 'calling Mimecast'",
		Args:    args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := s.findAlert(cmd.Context(), cmp.Or(args...))
			if err != nil {
				return err
			}
			return s.sendRemark(cmd, api.Remark{Kind: api.Acknowledged, Incident: id}, func(r api.Remark) string {
				return strings.TrimSpace(fmt.Sprintf("%s has acknowledged the alert for %s. %s %s",
					r.Author, r.Incident, wording.RemindersEnd, wording.NotAtPagers(r.Pagers)))
			})
		},
	}

	s.addFlags(cmd)
	return cmd
}

// findAlert returns the incident that a person means by its ID, by a domain, or by "" for the only open alert.
func (c client) findAlert(ctx context.Context, name string) (id string, err error) {
	if strings.Contains(name, "/") {
		return name, nil
	}

	var status api.Status
	if _, err := c.get(ctx, "api/v1/status", &status); err != nil {
		return "", err
	}
	isNamed := func(s api.Service) bool { return strings.EqualFold(s.Domain(), name) }
	if name != "" && !slices.ContainsFunc(status.Services, isNamed) {
		return "", usageErrorf("%q is not monitored: expected a domain, or an incident such as delivery/PROVIDER/N", name)
	}

	var open []string
	for _, in := range status.Incidents {
		if in.HasOpenAlert() && (name == "" || affectsDomain(status, in, name)) {
			id = in.ID
			open = append(open, "\n  "+in.ID+"  "+wording.Headline(in))
		}
	}

	switch len(open) {
	case 0:
		return "", errors.New(strings.TrimSuffix("no alert is open for "+name, " for ") + ", so there is nothing to acknowledge")
	case 1:
		return id, nil
	}
	return "", usageErrorf("several alerts are open, so name one:%s", replaceUnprintable(strings.Join(open, "")))
}
