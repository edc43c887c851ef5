package fsm_test

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// BenchmarkReaders measures an acquire and a release, each in its own entry, while other readers hold
// the same name.
//
//	go test -run xxx -bench Readers ./fsm
func BenchmarkReaders(b *testing.B) {
	for _, existing := range []int{10, 1000, benchGroup} {
		b.Run(fmt.Sprintf("readers=%d", existing), func(b *testing.B) {
			m := withReaders(b, existing)
			results := make([]fsm.Result, 1)
			seq := uint64(1)
			for b.Loop() {
				seq++
				acquire := withTerms(sema.Terms{Shared: true}, "a", existing, false)
				acquire.Attempt.Seq = seq
				acquire.Attempt.LowestOpen = seq
				results = applyOwn(b, m, results, acquire)
				results = applyOwn(b, m, results, fsm.Command{Kind: fsm.Release, Name: "a", Token: results[0].Info.Token})
			}
		})
	}
}

// BenchmarkAdmitReaders measures the entries that grant to ten thousand readers after a writer releases
// the lock.
func BenchmarkAdmitReaders(b *testing.B) {
	var entries timings
	for b.Loop() {
		b.StopTimer()
		m := machineAt(b, fsm.Level)
		token := apply(b, m, entryOf(b, at(0), acquire("a", 1, 1)))[0].Info.Token
		fill(b, m, 10_000, func(i int) fsm.Command { return withTerms(sema.Terms{Shared: true}, "a", i, true) })
		b.StartTimer()
		results := make([]fsm.Result, 1)
		next := fsm.Command{Kind: fsm.Release, Name: "a", Token: token}
		for more := true; more; more = m.Unserved() {
			entries.time(func() { results = applyOwn(b, m, results, next) })
			next = fsm.Command{Kind: fsm.Query}
		}
	}
	entries.report(b, "entry")
}

// BenchmarkRefusal measures how a leader finds that a semaphore is full and that none of its holders has expired.
//
//	go test -run xxx -bench Refusal ./fsm
func BenchmarkRefusal(b *testing.B) {
	for _, permits := range []int{50, 5000} {
		b.Run(fmt.Sprintf("permits=%d", permits), func(b *testing.B) {
			terms := sema.Terms{Permits: permits}
			m := machineAt(b, fsm.Level)
			fill(b, m, permits, func(i int) fsm.Command { return withTerms(terms, "a", i, false) })
			for b.Loop() {
				if v := m.LookAs("a", &terms, fsm.Time(time.Second)); !v.Held || v.Token != 0 {
					b.Fatalf("got %+v, want a refusal", v)
				}
			}
		})
	}
}

// benchGroup is the number of concurrent holders of one semaphore in benchmarks.
const benchGroup = 100_000

// BenchmarkApplyDuringReads measures how long entries wait for the machine's lock while another
// goroutine reads a semaphore with many holders.
func BenchmarkApplyDuringReads(b *testing.B) {
	m := withReaders(b, benchGroup)
	for name, read := range map[string]func(){
		"none":      func() { time.Sleep(time.Millisecond) },
		"list":      func() { m.ListHolders("", "", 1000, 1000, 1000) },
		"deadlines": func() { m.Deadlines("", 1024, func(fsm.Deadline) {}) },
		"prefix":    func() { _, _, _, _ = m.CountWithPrefix(b.Context(), "", "", 1<<62, 4096) },
		"users":     func() { _, _ = m.Users(b.Context(), 10) },
		"overdue":   func() { _, _ = m.Overdue(b.Context(), fsm.Time(time.Second), 256, func(string) bool { return true }) },
		"look":      func() { m.LookAs("a", &sema.Terms{Permits: sema.MaxPermits}, fsm.Time(2*time.Minute)) },
		"snapshot": func() {
			backup, err := m.Backup()
			if err != nil {
				b.Error(err)
				return
			}
			defer backup.Release()
			if err := backup.WriteSnapshot(io.Discard); err != nil {
				b.Error(err)
			}
		},
	} {
		b.Run(name, func(b *testing.B) {
			stop := make(chan struct{})
			stopped := make(chan struct{})
			go func() {
				defer close(stopped)
				for {
					select {
					case <-stop:
						return
					default:
						read()
					}
				}
			}()
			var entries timings
			results := make([]fsm.Result, 1)
			for n := uint64(0); b.Loop(); n++ {
				touch := fsm.Command{Kind: fsm.Touch, Name: "a", Token: n*benchStep%benchGroup + 1}
				entries.time(func() { results = applyOwn(b, m, results, touch) })
			}
			close(stop)
			<-stopped
			entries.report(b, "entry")
		})
	}
}

// withReaders returns a machine on which n readers hold "a".
func withReaders(tb testing.TB, n int) *fsm.Machine {
	m := machineAt(tb, fsm.Level)
	fill(tb, m, n, func(i int) fsm.Command { return withTerms(sema.Terms{Shared: true}, "a", i, false) })
	return m
}

// applyOwn applies commands as the leader that proposed them does.
func applyOwn(tb testing.TB, m *fsm.Machine, results []fsm.Result, commands ...fsm.Command) []fsm.Result {
	results, ok := m.ApplyOwn(&raft.Log{Term: 1}, fsm.Batch{Stamp: at(0), Commands: commands}, results).([]fsm.Result)
	if !ok {
		tb.Fatal(m.Err())
	}
	return results
}
