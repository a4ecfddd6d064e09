// Demo shows an outage from the first test message to the resolved alert, in one process. `make demo` runs it.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"mailquorum/tests/cluster"
)

const usage = `Usage: go run ./demo [-once] [-domains N] [-listen HOST:PORT]

Runs three regions, a mail provider, its gateway, a relay and a simulated PagerDuty in this
process, and describes what happens. First one region cannot reach the provider, and is
outvoted. Then the gateway holds mail, the regions agree, and a single alert says whom to
call. Nothing leaves this host.

The monitor has its default settings, and a simulated clock that runs 40 times faster.
That clock waits for a busy machine, so the story stays the same. Afterwards the monitor
keeps running, and you can cause further faults.
`

func main() {
	var opt options
	flag.BoolVar(&opt.once, "once", false, "end with the story, after 40 seconds, and fail if a step went wrong")
	flag.IntVar(&opt.domains, "domains", 1, "with `N` from 2 to 500, show a service provider in its gateway's outage")
	flag.StringVar(&opt.listen, "listen", "127.0.0.1:0", "`HOST:PORT` of the status page; port 0: any free one")
	flag.Usage = func() {
		fmt.Fprint(os.Stderr, usage, "\n")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	if opt.domains < 1 || opt.domains > cluster.MaxCustomers {
		fmt.Fprintf(os.Stderr, "demo: -domains %d: give a number from 1 to %d\n", opt.domains, cluster.MaxCustomers)
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := startClock().runStory(ctx, opt)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}
