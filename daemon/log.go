package daemon

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/term"

	"mailquorum/internal/config"
)

// NewLogger returns the configured logger. It blocks while w does.
func NewLogger(c config.Log, w io.Writer) *slog.Logger { return newLogger(c, w, IsTerminal(w)) }

func newLogger(c config.Log, w io.Writer, isTerminal bool) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(c.Level)) // an empty level leaves info
	opts := &slog.HandlerOptions{Level: level, ReplaceAttr: replaceLogAttr}

	defaultsToJSON := c.Format != "text" && !isTerminal
	if c.Format == "json" || defaultsToJSON {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// replaceLogAttr drops empty hints, and writes durations as "2.5s" instead of nanoseconds.
func replaceLogAttr(_ []string, a slog.Attr) slog.Attr {
	switch {
	case a.Key == "hint" && a.Value.Kind() == slog.KindString && a.Value.String() == "":
		return slog.Attr{}
	case a.Value.Kind() == slog.KindDuration:
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return a
}

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

const (
	bufferedLines = 4096 // about a megabyte

	// LogPatience is how long a daemon that stops waits for a log that takes no line.
	LogPatience = 5 * time.Second
)

// logBuffer stands between the daemon and its log, which blocks if it is a pipe that nobody reads. The buffer never
// blocks. It drops the lines that do not fit, and says how many once the log has caught up.
type logBuffer struct {
	out     io.Writer
	lines   chan []byte // nil ends the writer
	done    chan struct{}
	direct  atomic.Pointer[slog.Logger] // writes to out
	written atomic.Int64
	dropped atomic.Int64 // since that was last logged
}

func newLogBuffer(out io.Writer) *logBuffer {
	b := &logBuffer{out: out, lines: make(chan []byte, bufferedLines), done: make(chan struct{})}
	b.direct.Store(NewLogger(config.Log{}, out))
	go b.writeLines()
	return b
}

// newLogger returns the configured logger, which writes to the buffer.
func (b *logBuffer) newLogger(c config.Log) *slog.Logger {
	b.direct.Store(NewLogger(c, b.out))
	return newLogger(c, b, IsTerminal(b.out))
}

// Write takes one line.
func (b *logBuffer) Write(line []byte) (int, error) {
	select {
	case b.lines <- bytes.Clone(line):
	default:
		b.dropped.Add(1)
	}
	return len(line), nil
}

func (b *logBuffer) writeLines() {
	defer close(b.done)
	defer b.logDropped()

	for line := <-b.lines; line != nil; line = <-b.lines {
		if _, err := b.out.Write(line); err != nil { // as when the disk is full
			b.dropped.Add(1)
			continue
		}

		b.written.Add(1)
		if len(b.lines) == 0 {
			b.logDropped()
		}
	}
}

func (b *logBuffer) logDropped() {
	if n := b.dropped.Swap(0); n > 0 {
		b.direct.Load().Error("some lines are missing from this log, because it could not be written for a while", "lines", n)
	}
}

// close waits until all lines are written, or until the log has taken none for LogPatience.
func (b *logBuffer) close() {
	end := b.lines
	for {
		before := b.written.Load()
		select {
		case end <- nil:
			end = nil
		case <-b.done:
			return
		case <-time.After(LogPatience):
			if b.written.Load() == before {
				return
			}
		}
	}
}
