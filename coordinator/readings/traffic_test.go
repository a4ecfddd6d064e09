package readings

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

// fillDays gives a coordinator three days of mail, up to now. On the second, all mail is refused for half an hour.
func fillDays(t *testing.T) (rd *Readings, began time.Time) {
	rd = newReadings(t)
	began = time.Now() // midnight on 1 January
	fillTimed(t, rd, began, 3*1440, func(minute int, _ string) (probes.Outcome, time.Duration) {
		if minute >= 2000 && minute < 2030 {
			return probes.Failed, 0
		}
		return probes.Delivered, 3 * time.Second
	})
	time.Sleep(3 * day)
	return rd, began
}

func readTraffic(t *testing.T, rd *Readings, length time.Duration, until time.Time) api.Traffic {
	t.Helper()
	traffic, ok := rd.Traffic([]string{"mail"}, length, until)
	if !ok {
		t.Fatalf("Traffic of %v until %v has no answer", length, until)
	}
	return traffic
}

func TestTheFiguresOfThePageAreThoseOfTheSLAReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd, began := fillDays(t)
		accounts, err := rd.records.SLA(api.Period{Begin: began.UTC(), Months: 1}, "")
		if err != nil || len(accounts) != 1 {
			t.Fatalf("SLA of January = %+v, %v; want one service", accounts, err)
		}
		account := accounts[0]

		all := readTraffic(t, rd, 90*day, time.Time{})
		mail := all.Directions["mail"]
		wantEqual(t, "count of the test messages", mail.Mail, account.Count)
		wantEqual(t, "downtime", mail.Uptime.Down, time.Duration(account.Down)*time.Minute)
		wantEqual(t, "monitored time", mail.Uptime.Watched, time.Duration(account.Minutes-account.Unknown)*time.Minute)
		wantEqual(t, "downtime in the report, in minutes", account.Down, 30)
		if !all.IsEarliest || began.Sub(all.From) > time.Hour {
			t.Errorf("90 days of a monitor that began at %v are drawn from %v", began, all.From)
		}

		// These two hours end in the middle of the outage.
		part := readTraffic(t, rd, 2*time.Hour, began.Add(2010*time.Minute))
		mail = part.Directions["mail"]
		wantEqual(t, "downtime in two hours", mail.Uptime.Down, 10*time.Minute)
		wantEqual(t, "test messages in two hours", mail.Mail, api.Mail{Sent: 360, OnTime: 330, Failed: 30})
		wantEqual(t, "bars of eu in two hours", len(mail.Lanes["eu"].Bars), 120)
		wantEqual(t, "the two hours are the earliest", part.IsEarliest, false)

		before := readTraffic(t, rd, day, began.Add(-day))
		wantEqual(t, "length of a day before the history", before.Length(), day)
		wantEqual(t, "its uptime", before.Directions["mail"].Uptime, api.Uptime{})
	})
}

func TestAMessageIsFoundByItsServiceTimeAndID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd, _ := fillDays(t)
		bars := readTraffic(t, rd, 2*time.Hour, time.Time{}).Directions["mail"].Lanes["eu"].Bars
		last := bars[len(bars)-1]
		m, err := rd.Message(last.Service, last.Sent, last.ID)
		if err != nil {
			t.Fatal(err)
		}
		wantEqual(t, "delivery time of the newest message", m.Latency, 3*time.Second)
		wantEqual(t, "usual delivery time", m.Usual, 3*time.Second)
		wantEqual(t, "a message without its signed entry is thinned", m.IsThinned, true)
		wantEqual(t, "time from the message before it", m.Sent.Sub(m.Earlier.Sent), time.Minute)
		wantEqual(t, "it has no later one", m.Later.Sent.IsZero(), true)

		for name, wrong := range map[string]api.Canary{
			"service": {Service: "other", Sent: last.Sent, ID: last.ID},
			"time":    {Service: last.Service, Sent: last.Sent.Add(-time.Minute), ID: last.ID},
			"ID":      {Service: last.Service, Sent: last.Sent},
		} {
			if _, err := rd.Message(wrong.Service, wrong.Sent, wrong.ID); !errors.Is(err, api.ErrNotFound) {
				t.Errorf("Message with another %s: got the error %v, want %v", name, err, api.ErrNotFound)
			}
		}
	})
}

func TestTheFiguresOutlastTheMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd, began := fillDays(t)
		before := readTraffic(t, rd, day, began.Add(2*day)).Directions["mail"]

		time.Sleep(rd.records.Keep)
		if err := rd.records.History.Prune(t.Context(), began.Add(3*day), began, func(string) []history.Period { return nil }); err != nil {
			t.Fatal(err)
		}
		after := readTraffic(t, rd, day, began.Add(2*day))
		wantEqual(t, "the page knows that messages are deleted", after.IsPruned, true)
		wantEqual(t, "lanes", len(after.Directions["mail"].Lanes), 0)
		wantEqual(t, "count", after.Directions["mail"].Mail, before.Mail)
		wantEqual(t, "uptime", after.Directions["mail"].Uptime, before.Uptime)
	})
}

// A ticket may stay open for weeks after its test messages have stopped failing.
func TestTheLanesOfAnIncidentEndSoonAfterItsTrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd, began := fillDays(t)
		in := api.Incident{ID: "route/provider/1", Subject: "route/provider", Services: []string{"mail"}}
		in.Onset, in.MailUntil = began.Add(2000*time.Minute), began.Add(2030*time.Minute)

		traffic, _ := rd.IncidentTraffic(in)
		wantEqual(t, "time that is drawn", traffic.Length(), 50*time.Minute)
		wantEqual(t, "bars of eu", len(traffic.Directions[""].Lanes["eu"].Bars), 50)
	})
}

// Viewers take turns at the history, so they get at most one core. None waits for more than a second.
func TestViewersReadTheHistoryOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd, began := fillDays(t)
		hang := make(chan struct{})
		go readInTurn(rd, func() (bool, error) { <-hang; return true, nil })()
		synctest.Wait()

		asked := time.Now()
		_, hasTraffic := rd.Traffic([]string{"mail"}, day, began.Add(day))
		_, hasGroups := rd.GroupTraffic(map[string][]string{"all": {"mail"}}, day, began.Add(day))
		_, err := rd.Message("mail", began, probes.ID{})
		if hasTraffic || hasGroups || !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("beside a reading that hangs: got %v, %v and %v, want no answers", hasTraffic, hasGroups, err)
		}
		wantEqual(t, "time that three viewers wait", time.Since(asked), 3*time.Second)

		close(hang)
		synctest.Wait()
		readTraffic(t, rd, day, began.Add(day))
	})
}

func TestTheDaysAreThoseOfTheMonitorsZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd, _ := fillDays(t) // its outage begins on 2 January at 09:20 UTC
		rd.records.Zone = time.FixedZone("Marquesas", -(9*60+30)*60)

		days := rd.Days([]string{"mail"})["mail"]
		wantEqual(t, "number of days", len(days), daysShown)
		for i, want := range []string{"1 Jan 00:00 10m0s", "2 Jan 00:00 20m0s", "3 Jan 00:00 0s"} {
			d := days[len(days)-3+i]
			wantEqual(t, "start and downtime of a day", d.Start.Format("2 Jan 15:04 ")+d.Down.String(), want)
		}
	})
}

// fillHour gives a coordinator an hour of mail, up to now.
func fillHour(t *testing.T) *Readings {
	rd := newReadings(t)
	fillTimed(t, rd, time.Now(), 60, func(int, string) (probes.Outcome, time.Duration) {
		return probes.Delivered, 3 * time.Second
	})
	time.Sleep(time.Hour)
	return rd
}

// wantRenewal checks that a reading stays the same for some time, and no longer.
func wantRenewal[T comparable](t *testing.T, what string, after time.Duration, read func() T) {
	t.Helper()
	first := read()
	time.Sleep(after - time.Millisecond)
	wantEqual(t, what+": read again before "+after.String(), read() != first, false)
	time.Sleep(time.Millisecond)
	wantEqual(t, what+": read again after "+after.String(), read() != first, true)
}

func TestEachPageHasAReadingOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd := fillHour(t)
		for _, x := range []struct {
			service     string
			length, ago time.Duration
			messages    int
		}{
			{"mail", 20 * time.Minute, 0, 60},
			{"mail", 10 * time.Minute, 0, 30},
			{"mail", 10 * time.Minute, 55 * time.Minute, 15},
			{"mail", 10 * time.Minute, 56 * time.Minute, 12},
			{"other", 5 * time.Minute, 0, 0},
			{"mail", 5 * time.Minute, 0, 15},
		} {
			until, what := time.Now().Add(-x.ago), fmt.Sprintf("%s in %v until %v ago", x.service, x.length, x.ago)
			own, _ := rd.Traffic([]string{x.service}, x.length, until)
			wantEqual(t, "messages of "+what, own.Directions[x.service].Mail.Sent, x.messages)
			group, _ := rd.GroupTraffic(map[string][]string{"lane": {x.service}}, x.length, until)
			wantEqual(t, "messages of a group with "+what, group.Groups["lane"].Mail.Sent, x.messages)
		}

		for id, age := range map[string]time.Duration{"delivery/provider/1": time.Hour, "delivery/provider/2": time.Minute} {
			lanes, _ := rd.IncidentTraffic(api.Incident{ID: id, Onset: time.Now().Add(-age)})
			wantEqual(t, "time that is drawn for "+id, lanes.Length(), age+10*time.Minute)
		}
	})
}

func TestAReadingLastsUntilItsBarsWouldHaveMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd := fillHour(t)
		time.Sleep(10 * day)
		for length, want := range map[time.Duration]time.Duration{
			10 * time.Minute: 5 * time.Second,
			2 * time.Hour:    10 * time.Second,
			day:              2 * time.Minute,
			9 * day:          15 * time.Minute,
		} {
			readEnd := func() time.Time { return readTraffic(t, rd, length, time.Time{}).To }
			wantRenewal(t, "the last "+length.String(), want, readEnd)

			time.Sleep(time.Second)
			rd.ExpireFigures()
			wantEqual(t, "age of a reading after the figures have changed", time.Since(readEnd()), 0)
		}
	})
}

func TestAReadingGivesUpWithoutATurnOrAHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd := fillHour(t)
		rd.reading.TryAcquire(1)
		asked := time.Now()
		_, err := readInTurn(rd, loadAfter(0, 1))()
		wantEqual(t, "error without a turn", err, api.ErrUnavailable)
		wantEqual(t, "wait for a turn", time.Since(asked), 10*time.Second)

		_, err = readInTurn(newReadings(t), loadAfter(0, 1))()
		wantEqual(t, "error without a history", err, records.ErrNoHistory)
	})
}

func TestTheDaysOfANewMonitorAreMeasuredMoreOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd := newReadings(t)
		for age, want := range map[time.Duration]time.Duration{
			time.Minute: 15 * time.Second, 40 * time.Minute: 5 * time.Minute, day: 15 * time.Minute,
		} {
			rd.days.value = map[string][]downtime.Span{
				"old": {{State: downtime.Unknown}, {From: time.Now().Add(-age), State: downtime.Up}},
				"new": {{From: time.Now(), State: downtime.Up}},
			}
			wantEqual(t, "greatest age of the days after "+age.String(), rd.maxAgeOfDays(), want)
		}
	})
}
