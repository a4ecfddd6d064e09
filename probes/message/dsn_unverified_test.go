package message

import (
	"strings"
	"testing"

	"mailquorum/probes"
)

func TestReadUnverifiedBounce(t *testing.T) {
	const (
		notice = "Return-Path: <>\nFrom: postmaster@example.com\n"
		quoted = "From: canary@example.com\nTo: RCPT\nMessage-ID: <1@example.com>\n"
		report = notice + "Content-Type: multipart/report; boundary=b\n\n--b\n\nMail from canary@example.com was blocked.\n" +
			"--b\nContent-Type: message/delivery-status\n\nFinal-Recipient: rfc822; RCPT\nAction: failed\nDiagnostic-Code: smtp; 550 5.7.1 no\n" +
			"--b\nContent-Type: text/rfc822-headers\n\n" + quoted + "--b--\n"
	)
	mailbox := probes.NewKey([]byte("host")).Mailbox()

	for name, c := range map[string]struct{ mail, want string }{
		"it quotes nothing":     {notice + "\nNot delivered:\n-- RCPT\n\n-- 5.4.1 Access denied\n", "5.4.1 Access denied"},
		"it has no return path": {"From: postmaster@example.com\n\nNot delivered:\n-- RCPT\n\n-- 550 Blocked\n", "550 Blocked"},
		"it has no code":        {notice + "\nNot delivered:\n-- RCPT\n\n-- Rejected by a policy\n", "Rejected by a policy"},
		"it is encoded":         {notice + "Content-Transfer-Encoding: quoted-printable\n\nRCPT\n5.7.1 re=\nfused =1B[2J\n", `5.7.1 refused \x1b[2J`},
		"it quotes the header":  {notice + "\n<RCPT>:\nhost said: 550 5.1.1 RCPT is unknown\n\n" + quoted, "is unknown"},
		"it is a report":        {report, "550 5.7.1 no"},
		"it reports a delay":    {strings.Replace(report, "failed", "delayed", 1), ""},
		"it tells of a delay":   {notice + "\nMail to RCPT is delayed: 451 4.7.1 later\n", ""},
		"a person wrote it":     {"From: ann@example.com\n\nRCPT\n550 5.7.1 no\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			mail := strings.NewReplacer("RCPT", mailbox+"+x1@MON1.example.net", "\n", "\r\n").Replace(c.mail)
			b, isBounce := ReadUnverifiedBounce([]byte(mail))
			if isBounce != (c.want != "") || !strings.Contains(b.String(), c.want) || strings.Contains(b.String(), mailbox) {
				t.Errorf("got %v, %q, want %q without the secret address", isBounce, b, c.want)
			}
			if b.Names(mailbox+"@mon1.example.net") != isBounce || b.Names(mailbox+"@mon2.example.net") || b.Names("canary@example.com") {
				t.Errorf("it names %q", b.recipients)
			}
		})
	}
}
