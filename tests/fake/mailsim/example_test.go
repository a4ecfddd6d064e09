package mailsim_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

// A provider on an in-memory network accepts a mail and holds it.
func Example() {
	network := memnet.NewNetwork()
	provider, err := mailsim.StartProvider(mailsim.ProviderConfig{
		Listen: network.Listen,
		SMTPS:  "mail.provider.test:465",
		Users:  []mailsim.User{{Name: "canary", Password: "tweet"}},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer provider.Close()
	provider.Set(mailsim.Hold, "canary")

	conn, err := network.Dial("agent.test")(context.Background(), "tcp", provider.Addr("smtps"))
	if err != nil {
		fmt.Println(err)
		return
	}
	c := smtp.NewClient(tls.Client(conn, &tls.Config{RootCAs: provider.RootCAs(), ServerName: provider.Hostname()}))
	defer c.Close()
	c.Auth(sasl.NewPlainClient("", "canary", "tweet"))
	err = c.SendMail("canary@provider.test", []string{"canary@provider.test"}, strings.NewReader("Subject: chirp\r\n\r\n"))
	fmt.Println(err, provider.Queue())
	// Output: <nil> 1
}

// hopsOf reads the trace of a message as the product does.
func hopsOf(mail string) []probes.Hop {
	header, _, _ := strings.Cut(mail, "\r\n\r\n")
	return message.ParseHeader([]byte(header + "\r\n\r\n")).Hops()
}
