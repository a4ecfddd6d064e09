package agent

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"mailquorum/agent/journal"
	"mailquorum/agent/region"
	"mailquorum/probes"
)

// maxTranscripts limits a route's transcripts in memory.
const maxTranscripts = 32

// transcripts are the submissions of a route's newest open canaries, oldest first. They are kept in
// case a canary is lost or bounces.
type transcripts []transcript

type transcript struct {
	id       probes.ID
	dialogue probes.Transcript
	hint     string
}

// add keeps the dialogue of a submission. failure is nil if the mail was accepted.
func (ts *transcripts) add(id probes.ID, dialogue probes.Transcript, failure *probes.Error) {
	t := transcript{id: id, dialogue: dialogue}
	if failure != nil {
		t.hint = failure.Hint
	}

	*ts = append(*ts, t)
	if len(*ts) > maxTranscripts {
		*ts = slices.Delete(*ts, 0, 1)
	}
}

// take removes and returns a canary's transcript, or returns an empty one.
func (ts *transcripts) take(id probes.ID) (t transcript) {
	if i := slices.IndexFunc(*ts, func(t transcript) bool { return t.id == id }); i >= 0 {
		t = (*ts)[i]
		*ts = slices.Delete(*ts, i, i+1)
	}
	return t
}

func (t transcript) toFailure(c probes.Canary) journal.Failure {
	return journal.Failure{
		At:       c.AttemptStart(),
		Canary:   c.ID.String(),
		Outcome:  c.Outcome,
		Stage:    c.Stage,
		Error:    c.Error,
		Hint:     t.hint,
		Dialogue: t.dialogue,
	}
}

// oldestPending returns the submission of the oldest open canary, and says how long it has been awaited.
func (r *route) oldestPending() (f journal.Failure, ok bool) {
	r.agent.state.use(func(g *region.Region) {
		for _, t := range r.transcripts {
			if c, found := g.FindCanary(t.id); found && c.Outcome.Open() {
				f, ok = t.toFailure(c), true
				return
			}
		}
	})

	if pending, _ := r.pending(); ok {
		age := time.Since(f.At).Round(time.Second)
		f.Error = fmt.Sprintf("not in the mailbox after %v; test messages of this route under way: %d", age, pending)
	}
	return f, ok
}

// WriteTranscript writes the last failed submission of a route as plain text, and the last session
// of its mailbox that failed or missed a canary. Secrets were removed when they were recorded.
func WriteTranscript(w io.Writer, j *journal.Journal, route, mailbox string) error {
	for _, part := range []struct {
		side          journal.Side
		name, heading string
	}{
		{journal.Submission, route, "route " + route + ", the last test message that failed"},
		{journal.Retrieval, mailbox, "mailbox " + mailbox + ", the last session that failed or missed a test message"},
	} {
		f, ok, err := j.LastFailure(part.side, part.name)
		if err != nil {
			return err
		}
		if !ok {
			fmt.Fprintf(w, "%s: none so far\n\n", part.heading)
			continue
		}
		writeFailure(w, part.heading, f)
	}
	return nil
}

func writeFailure(w io.Writer, heading string, f journal.Failure) {
	what := f.Outcome.Label()
	if f.Stage != probes.StageNone {
		what += " at stage " + f.Stage.String()
	}
	if f.Canary != "" {
		what = "test message " + f.Canary + " " + what
	}

	fmt.Fprintf(w, "%s: %s\n", heading, f.At.UTC().Format(time.RFC3339))
	fmt.Fprintf(w, "  %s\n", what)
	if f.Error != "" {
		fmt.Fprintf(w, "  %s\n", f.Error)
	}
	if f.Hint != "" {
		fmt.Fprintf(w, "  what to do: %s\n", f.Hint)
	}
	fmt.Fprintf(w, "\n%s\n", f.Dialogue)
}

// serveTranscript serves /debug/transcript/ROUTE.
func (a *Agent) serveTranscript(w http.ResponseWriter, req *http.Request) {
	i := slices.IndexFunc(a.routes, func(r *route) bool { return r.Name == req.PathValue("route") })
	if i < 0 {
		http.Error(w, "this agent has no such route", http.StatusNotFound)
		return
	}
	r := a.routes[i]

	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")

	if sent, ok := r.oldestPending(); ok {
		read := journal.Failure{
			At:       time.Now(),
			Canary:   sent.Canary,
			Outcome:  sent.Outcome,
			Stage:    sent.Stage,
			Dialogue: r.mailbox.CurrentTranscript(),
		}
		writeFailure(w, "route "+r.Name+", the oldest pending test message", sent)
		writeFailure(w, "mailbox "+r.Mailbox+", its session so far", read)
	}

	if err := WriteTranscript(w, a.journal.Journal, r.Name, r.Mailbox); err != nil {
		a.log.Error("cannot read a transcript", "route", r.Name, "err", err)
		fmt.Fprintln(w, "the journal cannot be read: see the log")
	}
}
