package testnet

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Hostile is a server that is broken or malicious in one way. It speaks its
// protocol honestly up to that point.
type Hostile struct {
	Name  string
	Serve func(net.Conn) // returns when the client has gone
}

// maxFlood is the most that a flooding server sends: 1 GiB.
const maxFlood = 1 << 30

// attack is the misbehaviour of a hostile server. tag is the IMAP command's tag.
type attack func(c net.Conn, tag string)

// stopReplying discards input until the client disconnects.
func stopReplying(c net.Conn, _ string) { io.Copy(io.Discard, c) }

// hangUp closes the connection.
func hangUp(net.Conn, string) {}

// sendText sends text and then stops replying. TAG stands for the command's tag.
func sendText(text string) attack {
	return func(c net.Conn, tag string) {
		io.WriteString(c, strings.ReplaceAll(text, "TAG", tag))
		stopReplying(c, tag)
	}
}

// sendFlood sends a beginning, then one piece again and again.
func sendFlood(start, piece string) attack {
	chunk := []byte(strings.Repeat(piece, 1+64<<10/len(piece)))
	return func(c net.Conn, tag string) {
		io.WriteString(c, strings.ReplaceAll(start, "TAG", tag))
		for n := 0; n < maxFlood; n += len(chunk) {
			if _, err := c.Write(chunk); err != nil {
				return
			}
		}
		stopReplying(c, tag)
	}
}

// sendSlowly sends a beginning, then one piece each interval, for ever.
func sendSlowly(start, piece string, interval time.Duration) attack {
	return func(c net.Conn, tag string) {
		_, err := io.WriteString(c, strings.ReplaceAll(start, "TAG", tag))
		for err == nil {
			time.Sleep(interval)
			_, err = io.WriteString(c, piece)
		}
	}
}

// stopReading lets the client's writes block. It polls until the client disconnects.
func stopReading(c net.Conn, _ string) {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	for {
		time.Sleep(time.Second)
		if _, err := c.Write(nil); err != nil || hasClientClosed(c) {
			return
		}
	}
}

// hasClientClosed reports whether the client has closed an in-memory connection.
func hasClientClosed(c net.Conn) bool {
	m, ok := c.(interface{ IsClosed() bool })
	return ok && m.IsClosed()
}

// errEnd ends an honest dialogue.
var errEnd = errors.New("end of the dialogue")

// lineServer reads lines and answers each, until answer returns an error.
func lineServer(c net.Conn, answer func(line string) error) {
	for r := bufio.NewReader(c); ; {
		line, err := r.ReadString('\n')
		if err != nil || answer(strings.TrimRight(line, "\r\n")) != nil {
			return
		}
	}
}

// smtpReplies are an honest server's replies.
var smtpReplies = map[string]string{
	"EHLO": "250-hostile.test\r\n250-8BITMIME\r\n250-SIZE 1000000\r\n250 AUTH PLAIN LOGIN",
	"AUTH": "235 2.7.0 welcome",
	"MAIL": "250 2.1.0 ok",
	"RCPT": "250 2.1.5 ok",
	"DATA": "354 go",
	".":    "250 2.0.0 queued as H1",
	"RSET": "250 2.0.0 ok",
	"NOOP": "250 2.0.0 ok",
	"QUIT": "221 2.0.0 bye",
}

// hostileSMTP attacks at the given command: "" is the banner, "BODY" the message, and "."
// its end.
func hostileSMTP(at string, do attack) func(net.Conn) {
	return func(c net.Conn) {
		if at == "" {
			do(c, "")
			return
		}
		io.WriteString(c, "220 hostile.test ESMTP\r\n")
		body := false
		lineServer(c, func(line string) error {
			verb, _, _ := strings.Cut(strings.ToUpper(line), " ")
			switch {
			case body && line != ".":
				return nil
			case body:
				body = false
			}
			reply, known := smtpReplies[verb]
			switch {
			case verb == at:
				do(c, "")
				return errEnd
			case !known:
				reply = "500 5.5.1 what?"
			}
			if _, err := io.WriteString(c, reply+"\r\n"); err != nil {
				return err
			}
			if body = verb == "DATA"; body && at == "BODY" {
				do(c, "")
				return errEnd
			}
			return nil
		})
	}
}

// HostileSMTP lists hostile submission servers.
func HostileSMTP() []Hostile {
	list := []Hostile{
		{"endless banner", hostileSMTP("", sendFlood("", "220-"+strings.Repeat("x", 500)+"\r\n"))},
		{"endless banner of empty lines", hostileSMTP("", sendFlood("", "220-\r\n"))},
		{"banner of 1 GB in one line", hostileSMTP("", sendFlood("220 ", strings.Repeat("A", 1000)))},
		{"slowloris banner", hostileSMTP("", sendSlowly("220 ", "x", time.Second))},
		{"slow lines of banner", hostileSMTP("", sendSlowly("", "220-still here\r\n", 5*time.Second))},
		{"banner of control characters", hostileSMTP("", sendText("554-\x1b[2J\x00\x07\r\n554 level=ERROR pw=\xff\xfe\r\n"))},
		{"endless EHLO", hostileSMTP("EHLO", sendFlood("", "250-X\r\n"))},
		{"endless final reply", hostileSMTP(".", sendFlood("", "250-queued as X\r\n"))},
		{"slowloris final reply", hostileSMTP(".", sendSlowly("250 ", "x", time.Second))},
		{"deaf after DATA", hostileSMTP("BODY", stopReading)},
		{"challenges without end", hostileSMTP("AUTH", sendFlood("", "334 UGFzc3dvcmQ6\r\n"))},
	}
	for _, at := range []string{"", "EHLO", "AUTH", "MAIL", "RCPT", "DATA", "."} {
		name := at
		if at == "" {
			name = "banner"
		}
		list = append(list,
			Hostile{"silence at " + name, hostileSMTP(at, stopReplying)},
			Hostile{"hangs up at " + name, hostileSMTP(at, hangUp)},
		)
		for i, reply := range []string{
			"999 what\r\n", "abc\r\n", "25\r\n", "250-a\r\n251 b\r\n", "\r\n", "-1 x\r\n", "250", "\x00\x00\x00\n",
		} {
			list = append(list, Hostile{fmt.Sprintf("nonsense %d at %s", i, name), hostileSMTP(at, sendText(reply))})
		}
	}
	return list
}

const imapGreeting = "* OK [CAPABILITY IMAP4rev1 IDLE UIDPLUS SPECIAL-USE AUTH=PLAIN] hostile\r\n"

// imapReplies are an honest server's untagged replies.
var imapReplies = map[string]string{
	"CAPABILITY": "* CAPABILITY IMAP4rev1 IDLE UIDPLUS SPECIAL-USE AUTH=PLAIN\r\n",
	"SELECT":     "* FLAGS (\\Seen \\Deleted)\r\n* 1 EXISTS\r\n* OK [UIDVALIDITY 7] ok\r\n* OK [UIDNEXT 2] ok\r\n",
	"LIST":       "* LIST (\\Junk) \"/\" Junk\r\n* LIST () \"/\" INBOX\r\n",
	"UID":        "* 1 FETCH (UID 1 RFC822.SIZE 30 BODY[HEADER] {15}\r\nSubject: hi\r\n\r\n)\r\n",
	"IDLE":       "+ idling\r\n* 2 EXISTS\r\n",
	"NOOP":       "* 2 EXISTS\r\n",
	"LOGOUT":     "* BYE bye\r\n",
}

// hostileIMAP attacks at the given command: "" is the greeting.
func hostileIMAP(at string, do attack) func(net.Conn) {
	return func(c net.Conn) {
		if at == "" {
			do(c, "*")
			return
		}
		io.WriteString(c, imapGreeting)
		idling := ""
		lineServer(c, func(line string) error {
			words := strings.Fields(strings.ToUpper(line))
			if idling != "" {
				words, idling = []string{idling, "DONE"}, ""
			}
			if len(words) < 2 {
				return errEnd
			}
			tag, verb := words[0], words[1]
			if verb == at {
				do(c, tag)
				return errEnd
			}
			reply := imapReplies[verb]
			if verb == "IDLE" {
				idling = tag
			} else {
				reply += tag + " OK done\r\n"
			}
			_, err := io.WriteString(c, reply)
			return err
		})
	}
}

// HostileIMAP lists hostile IMAP servers. They treat every UID command as UID FETCH.
func HostileIMAP() []Hostile {
	const fetch = "* 1 FETCH (UID 1 BODY[HEADER] "
	list := []Hostile{
		{"endless greeting", hostileIMAP("", sendFlood("* OK ", "A"))},
		{"greeting that never comes to its end", hostileIMAP("", sendSlowly("* OK ", "x", time.Second))},
		{"endless list of capabilities", hostileIMAP("", sendFlood("* OK [CAPABILITY", " A"))},
		{"capabilities in a loop", hostileIMAP("", sendText("* OK [CAPABILITY(\r\n"))},
		{"capabilities in a loop, later", hostileIMAP("LOGIN", sendText("TAG OK [CAPABILITY IMAP4rev1 (x)] in\r\n"))},
		{"capabilities in a loop, unasked", hostileIMAP("NOOP", sendText("* CAPABILITY IMAP4rev1 (\r\n"))},
		{"enabled in a loop", hostileIMAP("NOOP", sendText("* ENABLED (\r\n"))},
		{"BYE as greeting", hostileIMAP("", sendText("* BYE go away\r\n"))},
		{"PREAUTH as greeting", hostileIMAP("", sendText("* PREAUTH you are in\r\n"))},
		{"not IMAP at all", hostileIMAP("", sendText("HTTP/1.1 400 Bad Request\r\n\r\n"))},
		{"greetings without end", hostileIMAP("", sendFlood("", "* OK hello\r\n"))},
		{"line of 1 GB", hostileIMAP("SELECT", sendFlood("* FLAGS (", "a "))},
		{"quoted string of 1 GB", hostileIMAP("LIST", sendFlood("* LIST () \"/\" \"", "a"))},
		{"nested lists", hostileIMAP("LIST", sendFlood("* LIST ", "("))},
		{"mailboxes without end", hostileIMAP("LIST", sendFlood("", "* LIST () \"/\" a\r\n"))},
		{"mailboxes unasked", hostileIMAP("NOOP", sendFlood("", "* LIST () \"/\" a\r\n"))},
		{"literal of 2^40", hostileIMAP("UID", sendFlood(fetch+"{1099511627776}\r\n", "A"))},
		{"literal of 2^64", hostileIMAP("UID", sendText(fetch+"{18446744073709551616}\r\n"))},
		{"literal that never comes", hostileIMAP("UID", sendText(fetch+"{1000}\r\n"))},
		{"literal in a trickle", hostileIMAP("UID", sendSlowly(fetch+"{1000}\r\n", "x", time.Second))},
		{"literals without end", hostileIMAP("UID", sendFlood("", fetch+"{1}\r\nx)\r\n"))},
		{"literal where none belongs", hostileIMAP("UID", sendFlood("* 1 FETCH (FLAGS ({1000000}\r\n", "A"))},
		{
			"header of 100,000 lines", hostileIMAP("UID",
				sendFlood(fetch+"{7000000}\r\n", "X-Header: "+strings.Repeat("z", 58)+"\r\n")),
		},
		{"flags without end", hostileIMAP("UID", sendFlood("", "* 1 FETCH (FLAGS (\\Seen))\r\n"))},
		{"search without end", hostileIMAP("UID", sendFlood("* SEARCH", " 1"))},
		{"unknown response", hostileIMAP("UID", sendText("* VANISHED 1:4\r\nTAG OK done\r\n"))},
		{"unknown item", hostileIMAP("UID", sendText("* 1 FETCH (X-GM-LABELS (a))\r\nTAG OK done\r\n"))},
		{"unknown code", hostileIMAP("UID", sendText("TAG NO [Error=\"x\"] y\r\n"))},
		{"somebody else's tag", hostileIMAP("UID", sendText("XYZ OK done\r\n"))},
		{"continuation unasked", hostileIMAP("UID", sendText("+ more\r\n"))},
		{"BYE in the middle", hostileIMAP("UID", sendText("* BYE shutting down\r\n"))},
		{"arrivals without end", hostileIMAP("IDLE", sendFlood("+ idling\r\n", "* 2 EXISTS\r\n"))},
		{"departures without end", hostileIMAP("IDLE", sendFlood("+ idling\r\n", "* 1 EXPUNGE\r\n"))},
		{"chatter in IDLE", hostileIMAP("IDLE", sendSlowly("+ idling\r\n", "* OK still here\r\n", time.Second))},
		{"DONE ignored", hostileIMAP("DONE", stopReplying)},
		{"zero bytes", hostileIMAP("NOOP", sendFlood("", "\x00"))},
		{"empty lines", hostileIMAP("NOOP", sendFlood("", "\r\n"))},
	}
	for _, at := range []string{"", "LOGIN", "SELECT", "LIST", "UID", "NOOP", "IDLE", "LOGOUT"} {
		name := at
		if at == "" {
			name = "greeting"
		}
		list = append(list,
			Hostile{"silence at " + name, hostileIMAP(at, stopReplying)},
			Hostile{"hangs up at " + name, hostileIMAP(at, hangUp)},
		)
	}
	return list
}
