package daemon

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/config"
)

// slowLog takes each line after a pause, and none before it is opened.
type slowLog struct {
	diary
	opened chan struct{}
	pause  time.Duration
}

func (l *slowLog) Write(line []byte) (int, error) {
	<-l.opened
	time.Sleep(l.pause)
	return l.diary.Write(line)
}

func TestALogThatNobodyReadsLosesLinesAndSaysHowMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &slowLog{opened: make(chan struct{})}
		buffer := newLogBuffer(out)
		log := buffer.newLogger(config.Log{Level: "error"})
		log.Error("the line that blocks")
		synctest.Wait()
		for range bufferedLines + 7 {
			log.Error("a line")
		}

		close(out.opened)
		synctest.Wait()
		if last := out.lines[out.len()-1]; out.len() != bufferedLines+2 || !strings.Contains(last, `"lines":7}`) {
			t.Errorf("the log has %d lines, and ends with %s", out.len(), last)
		}
		buffer.close()
	})
}

func TestAStopWritesAllLinesToASlowLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &slowLog{opened: make(chan struct{}), pause: time.Second}
		close(out.opened)
		buffer := newLogBuffer(out)
		var want string
		for i := range bufferedLines {
			want += fmt.Sprintln(i)
			io.WriteString(buffer, fmt.Sprintln(i))
		}

		if buffer.close(); out.String() != want {
			t.Errorf("the log has %d lines, want all %d in their order", out.len(), bufferedLines)
		}
	})
}

func TestAStopDoesNotWaitForALogThatNobodyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &slowLog{opened: make(chan struct{})}
		defer close(out.opened)
		buffer := newLogBuffer(out)
		io.WriteString(buffer, "a line\n")

		began := time.Now()
		if buffer.close(); time.Since(began) != LogPatience {
			t.Errorf("the stop took %v", time.Since(began))
		}
	})
}
