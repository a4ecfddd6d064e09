package smtp_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/smtp"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/memnet"
)

func ExampleSend() {
	network := memnet.NewNetwork()
	provider, err := mailsim.StartProvider(mailsim.ProviderConfig{
		Listen: network.Listen, SMTPS: "mail.provider.test:465",
		Users: []mailsim.User{{Name: "canary", Password: "secret"}},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer provider.Close()

	key := probes.NewKey([]byte("the agent's seed"))
	canary := probes.Canary{ID: probes.NewID(), Sent: time.Now()}
	letter := message.Message{
		Canary: canary, Tag: key.Tag(canary.ID), Cluster: "prod", Region: "eu-west",
		From: "canary@provider.test", To: "canary+eu-west@provider.test",
	}
	provider.Set(mailsim.Reject)
	result, err := smtp.Send(context.Background(), smtp.Config{
		Address: "mail.provider.test:465", TLS: probes.Implicit, TLSConfig: &tls.Config{RootCAs: provider.RootCAs()},
		Username: "canary", Password: secret.New("secret"), From: letter.From, To: letter.To,
		Dial: network.Dial("eu-west.test"),
	}, smtp.Message{Content: letter.Bytes(), ID: letter.Tag}, nil)
	for _, t := range result.Timings {
		fmt.Println("passed", t.Stage)
	}
	if e := probes.AsError(probes.StageNone, err); e != nil {
		fmt.Printf("%s, %s\n", e.Outcome, e)
	}
	// Output:
	// passed connect
	// passed tls
	// passed auth
	// policy, envelope: 550 5.7.1 refused by switch
}
