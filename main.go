// Mailquorum is a distributed synthetic mail-flow monitor: several regions send
// tagged canary mails through a provider, read them back, and agree whether the
// provider is in trouble.
package main

import (
	"os"

	"mailquorum/cmd"
	"mailquorum/daemon"
)

func main() {
	daemon.LimitMemory()
	os.Exit(cmd.Main(os.Args[1:]))
}
