package scenario

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"mailquorum/internal/roster"
)

// effects are the keywords for events, with the arguments that they take.
var effects = map[string]string{
	// The mail, as the regions WHO meet it.
	//
	// With fail, the mailbox provider's submission server fails at a stage: "fail connect after 10s", "fail
	// envelope 550 5.1.1". If that hits all regions and is not about our account, its MX fails too, so inbound
	// mail bounces or waits. With a pattern in WHO, it is the submission servers of those routes that fail.
	"fail":       "stage code status after share",
	"unreadable": "stage code status",       // the domain's mailbox cannot be read; with a pattern, those of these routes
	"hold":       "share",                   // accepted, and delivered only when it ends (mail in flight too)
	"drop":       "share",                   // accepted, never delivered
	"slow":       "factor share",            // x5
	"late":       "after upto share",        // delivered later by so much: late after 2m upto 4m
	"defer":      "share",                   // a later hop answers 4xx, and the one before retries as Postfix does
	"bounce":     "code status after share", // accepted, and refused by the next hop
	"junk":       "share",                   // delivered into the junk folder
	"cut":        "share",                   // the reply to DATA is lost, the mail is delivered
	"empty":      "",                        // the mailbox is emptied, its UIDVALIDITY changes

	// The regions themselves.
	"offline":   "share", // its own network: submissions fail, controls fail, no mailbox can be read
	"nodns":     "share", // its own resolvers: names of the providers and of the controls do not resolve
	"blackhole": "share", // like offline, but its controls pass
	"closed":    "",      // a firewall drops connections to its port 25, and senders retry as Postfix does
	"clock":     "after", // its clock is wrong by that much: clock 1h
	"starved":   "",      // its event loop is late
	"stopped":   "",      // the host does not run; it comes back with its databases
	"restart":   "",      // at that moment
	"reload":    "",      // likewise, but its port 25 stays open
	"split":     "",      // WHO cannot talk to the others

	// A thief has the region's key. With "down" or "up" he reports a flood of canaries that bounce or arrive.
	// With "frame", those of the first outside account bounce, and the others arrive. With "flap", he
	// reports ten canaries a second on each route, and changes between failures and arrivals all the time.
	"lies": "value",

	"reboot":  "number", // coordinator N, or all, restarts from its store
	"replace": "number", // coordinator N starts again without it
}

type parser struct {
	s     *Scenario
	setup setup
	line  int
	day   time.Time
}

// Parse reads a story. The error names its file and line.
func Parse(name, text string) (*Scenario, error) {
	p := &parser{
		s:     &Scenario{Name: name, Text: text, Seed: 1, Age: 4 * time.Hour, Drain: time.Minute},
		setup: defaultSetup(),
		day:   Start,
	}
	p.s.Begin = p.day.Add(9 * time.Hour)
	p.s.Transit = lognormal(4 * time.Second)
	p.s.ControlTransit = lognormal(2 * time.Second)

	// The setup applies before all events, wherever its lines are.
	for _, isEvents := range []bool{false, true} {
		for i, line := range strings.Split(text, "\n") {
			p.line = i + 1
			words := strings.Fields(line)
			if len(words) == 0 || words[0][0] == '#' || slices.Contains(setupWords, words[0]) == isEvents {
				continue
			}
			if err := p.read(words); err != nil {
				return nil, fmt.Errorf("%s:%d: %w", name, p.line, err)
			}
		}

		if !isEvents {
			if err := p.finishSetup(); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return p.s, nil
}

var setupWords = strings.Fields("regions coordinators domain domains outside mailboxes content " +
	"sandbox drain bypass route limit interval for slow latency day begin age worked")

// lognormal returns a Scenario.Transit with that median.
func lognormal(median time.Duration) func(*rand.Rand, time.Time) time.Duration {
	return func(r *rand.Rand, _ time.Time) time.Duration {
		return time.Duration(float64(median) * math.Exp(0.6*r.NormFloat64()))
	}
}

func (p *parser) read(words []string) (err error) {
	s := p.s
	switch word := words[0]; {
	case word == "bypass":
		p.setup.hasBypass = true
	case word == "worked":
		s.HasWorked = true
	case word == "route":
		p.setup.isRoute = true
		return p.setup.readOutside(nil)
	case len(words) < 2 && (word == "until" || slices.Contains(setupWords, word)):
		return fmt.Errorf("%s: of what?", word)
	case slices.Contains(setupWords, word):
		return p.readSetup(word, words[1:])
	case word == "until":
		s.End, err = p.time(words[1])
	case word == "expect":
		var x Expectation
		x, err = p.parseExpectation(words[1:])
		s.Expectations = append(s.Expectations, x)
	default:
		err = p.parseEffect(words)
	}
	return err
}

func (p *parser) readSetup(word string, args []string) (err error) {
	u := &p.setup
	count := func(most int) (n int) {
		if n, err = strconv.Atoi(args[0]); err != nil || n < 0 || n > most {
			err = fmt.Errorf("%s: want a number up to %d", word, most)
		}
		return n
	}

	switch word {
	case "regions":
		for _, w := range args {
			w, login, _ := strings.Cut(w, "/")
			name, network, _ := strings.Cut(w, "@")
			u.regions = append(u.regions, regionSetup{name, network, login})
		}
	case "coordinators":
		u.coordinators = count(len(u.regions))
	case "domain":
		if len(args) != 3 {
			return errors.New("domain: want its name, its gateway and its mailbox provider")
		}
		u.domain = args[0]
		u.gateway = strings.TrimPrefix(args[1], "-")
		u.mailboxes = args[2]
	case "domains":
		u.domains = count(roster.MaxServices / 3)
	case "outside":
		return u.readOutside(args)
	case "mailboxes":
		u.testMailboxes = count(roster.MaxMailboxes)
	case "content":
		u.lacksContent = args[0] == "off"
	case "sandbox":
		p.s.Sandbox, err = time.ParseDuration(args[0])
	case "drain":
		p.s.Drain, err = time.ParseDuration(args[0])
	case "limit":
		u.limit = args[0]
		u.outsideLimit = args[len(args)-1]
	case "interval":
		u.interval = args[0]
	case "for":
		u.alertAfter = args[0]
	case "slow":
		u.slow = args[0]
	case "latency":
		var median time.Duration
		median, err = time.ParseDuration(args[0])
		p.s.Transit = lognormal(median)
	case "day":
		p.day, err = time.Parse(time.DateOnly, args[0])
		p.s.Begin = p.day.Add(9 * time.Hour)
	case "begin":
		p.s.Begin, err = p.time(args[0])
	case "age":
		p.s.Age, err = time.ParseDuration(args[0])
	}
	return err
}

// readOutside reads the domain's outside ends.
func (u *setup) readOutside(words []string) error {
	u.outside, u.hasRelay, u.hasPort = 0, false, false
	for _, word := range words {
		switch n, err := strconv.Atoi(word); {
		case word == relayName:
			u.hasRelay = true
		case word == "regions":
			u.hasPort = true
		case err != nil || n < 0 || n > roster.MaxOutside:
			return fmt.Errorf("outside: want relay, regions, or a number up to %d", roster.MaxOutside)
		default:
			u.outside = n
		}
	}
	return nil
}

func (p *parser) finishSetup() (err error) {
	if len(p.setup.regions) == 0 || p.setup.coordinators == 0 {
		return errors.New("regions: at least one region with a coordinator is needed")
	}
	p.s.End = p.s.Begin.Add(time.Hour)
	p.s.File, p.s.Roster, err = p.setup.build()
	return err
}

// findService returns the name of the service that a word stands for: its name, or a direction of the first domain.
func (s *Scenario) findService(word string) (string, error) {
	for _, service := range s.Roster.Services {
		if service.Name == word || service.Path != nil && string(service.Path.Direction) == word {
			return service.Name, nil
		}
	}
	return "", fmt.Errorf("no service is named %q", word)
}

// time reads HH:MM[:SS], D/HH:MM[:SS] or +DURATION.
func (p *parser) time(w string) (time.Time, error) {
	if d, ok := strings.CutPrefix(w, "+"); ok {
		x, err := time.ParseDuration(d)
		return p.s.Begin.Add(x), err
	}
	day := p.day
	if d, rest, ok := strings.Cut(w, "/"); ok {
		n, err := strconv.Atoi(d)
		if err != nil || n < 1 {
			return day, fmt.Errorf("%q: want D/HH:MM", w)
		}
		day, w = day.AddDate(0, 0, n-1), rest
	}
	for _, layout := range []string{"15:04", "15:04:05"} {
		if t, err := time.Parse(layout, w); err == nil {
			return day.Add(t.Sub(t.Truncate(24 * time.Hour))), nil
		}
	}
	return day, fmt.Errorf("%q: want a time HH:MM[:SS], D/HH:MM[:SS] or +DURATION", w)
}

// parseEffect reads TIME[-TIME] [WHO] WHAT.
func (p *parser) parseEffect(words []string) error {
	from, to, span := strings.Cut(words[0], "-")
	e := Effect{Share: 1, Factor: 1, who: []target{{region: -1}}}
	var err error
	if e.From, err = p.time(from); err != nil {
		return err
	}
	e.To = p.s.Begin.AddDate(1, 0, 0)
	if span {
		if e.To, err = p.time(to); err != nil {
			return err
		}
	}
	if !e.From.Before(e.To) {
		return fmt.Errorf("%s: it ends before it begins", words[0])
	}
	words = words[1:]
	if len(words) > 0 && !isEffectKind(words[0]) {
		if e.who, err = p.parseTargets(words[0]); err != nil {
			return err
		}
		words = words[1:]
	}
	if len(words) == 0 || !isEffectKind(words[0]) {
		return fmt.Errorf("what happens? %q is not known", strings.Join(words, " "))
	}
	e.Kind = words[0]
	args := words[1:]
	var cycle []string
	if i := slices.Index(args, "cycle"); i >= 0 {
		args, cycle = args[:i], args[i:]
	}
	if err := p.arguments(&e, args); err != nil {
		return fmt.Errorf("%s: %w", e.Kind, err)
	}
	return p.addEffect(e, cycle)
}

// maxCycles bounds how often an effect comes back.
const maxCycles = 1000

// addEffect adds an effect, or one for each time that it is on if cycle has the words "cycle ON OFF".
func (p *parser) addEffect(e Effect, cycle []string) error {
	if cycle == nil {
		p.s.Effects = append(p.s.Effects, e)
		return nil
	}

	bad := errors.New("cycle: want how long it is on, and how long it is off")
	if len(cycle) != 3 {
		return bad
	}
	on, _ := time.ParseDuration(cycle[1])
	off, _ := time.ParseDuration(cycle[2])
	if on <= 0 || off <= 0 || on+off <= 0 || e.To.Sub(e.From)/(on+off) > maxCycles {
		return bad
	}

	for part := e; part.From.Before(e.To); part.From = part.From.Add(on + off) {
		part.To = slices.MinFunc([]time.Time{e.To, part.From.Add(on)}, time.Time.Compare)
		p.s.Effects = append(p.s.Effects, part)
	}
	return nil
}

func isEffectKind(word string) bool { _, ok := effects[word]; return ok }

func (p *parser) arguments(e *Effect, words []string) error {
	takes := strings.Fields(effects[e.Kind])
	var err error
	for i := 0; i < len(words); i++ {
		w := words[i]
		number, notNumber := strconv.Atoi(w)
		switch {
		case w == "share" && slices.Contains(takes, w) && i+1 < len(words):
			i++
			e.Share, err = strconv.ParseFloat(strings.TrimSuffix(words[i], "%"), 64)
			e.Share /= 100
		case w == "after" && slices.Contains(takes, w) && i+1 < len(words):
			i++
			e.After, err = time.ParseDuration(words[i])
		case w == "upto" && slices.Contains(takes, w) && i+1 < len(words):
			i++
			e.Upto, err = time.ParseDuration(words[i])
		case e.Kind == "clock":
			e.After, err = time.ParseDuration(w)
		case w[0] == 'x' && slices.Contains(takes, "factor"):
			e.Factor, err = strconv.ParseFloat(w[1:], 64)
		case slices.Contains(takes, "value") || slices.Contains(takes, "number"):
			e.Value = w
		case notNumber == nil && slices.Contains(takes, "code"):
			e.Code = number
		case strings.Count(w, ".") == 2 && slices.Contains(takes, "status"):
			e.Status = w
		case slices.Contains(takes, "stage") && stageNamed(w) != 0:
			e.Stage = w
		default:
			return fmt.Errorf("%q is not understood; it takes %s", w, effects[e.Kind])
		}
		if err != nil {
			return err
		}
	}
	if slices.Contains(takes, "stage") && e.Stage == "" {
		return fmt.Errorf("at which stage?")
	}
	if e.Kind == "lies" && e.Value != "down" && e.Value != "up" && e.Value != "frame" && e.Value != "flap" {
		return fmt.Errorf("%q: want down, up, frame or flap", e.Value)
	}
	return nil
}

// parseTargets reads regions with commas, each optionally with a colon and the routes.
func (p *parser) parseTargets(word string) (targets []target, err error) {
	for w := range strings.SplitSeq(word, ",") {
		name, what, hasRoutes := strings.Cut(w, ":")
		t := target{region: p.s.Roster.RegionIndex(name), isLiteral: strings.HasPrefix(what, "~") || what == relayName}
		if t.region < 0 && name != "all" {
			return nil, fmt.Errorf("no region, and nothing that can happen, is named %q", name)
		}

		if hasRoutes {
			if t.routes, err = p.selectRoutes(what); err != nil {
				return nil, err
			}
		}
		targets = append(targets, t)
	}
	return targets, nil
}

func (p *parser) selectRoutes(word string) (map[string]bool, error) {
	pattern, isPattern := strings.CutPrefix(word, "~")
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}

	var first, last int
	_, _ = fmt.Sscanf(word, "mailbox%d-%d", &first, &last) // they stay 0 for other words

	routes := map[string]bool{}
	for _, s := range p.s.Roster.Services {
		for i, r := range s.Routes {
			way, hasPath := s.Path.Route(r.Name)
			crossesGateway := word == "gateway" && slices.ContainsFunc(way.Crosses, s.Path.OfKind(roster.Gateway).Has)
			isChosen := isPattern && re.MatchString(r.Name) || crossesGateway || hasPath && word == string(s.Path.Direction)
			if word == relayName && isSentByRelay(s.Path, i) {
				isChosen = true
				routes[controlName(r.Name)] = true
			}

			for _, v := range s.ListVariants(i) {
				isInMailbox := hasPath && s.Path.Direction == roster.Inbound &&
					v.Mailbox+1 >= first && v.Mailbox+1 <= max(first, last)
				if isChosen || isInMailbox || word == "content" && v.IsContent {
					routes[variantName(r.Name, v)] = true
				}
			}
		}
	}
	if len(routes) == 0 {
		return nil, fmt.Errorf("%q names no route", word)
	}
	return routes, nil
}
