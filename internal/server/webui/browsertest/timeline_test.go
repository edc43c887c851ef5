package browsertest_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// lane is the history and the queue of one name.
type lane struct {
	name    string
	records []object
	waiters int
}

// add adds a lock that was granted age ago.
func (l *lane) add(owner string, age, waited, held time.Duration, end string) object {
	record := object{"parts": []object{{"name": l.name}}, "owner": owner, "grantedAt": time.Now().Add(-age),
		"waited": waited.String(), "duration": held.String(), "end": end}
	l.records = append(l.records, record)
	return record
}

// timelineScene returns a scene that opens the history of these lanes.
func timelineScene(lanes ...lane) scene {
	const loadedWaiters = 10
	s := scene{status: incident().status, query: "?view=history"}
	records := []object{}
	for _, l := range lanes {
		for _, record := range l.records {
			record["token"] = fmt.Sprint(len(records) + 1)
			records = append(records, record)
		}
		line := []object{}
		for i := range min(l.waiters, loadedWaiters) {
			line = append(line, object{"position": i + 1, "owner": fmt.Sprintf("waiter-%d.eu.example.com:4100", i+1),
				"since": ago(time.Duration(loadedWaiters-i-1) * 2 * time.Minute)})
		}
		s.semaphores = append(s.semaphores, object{"name": l.name, "holders": []object{}, "holding": 0, "waiting": l.waiters, "line": line})
	}
	s.history = object{"records": records, "summaries": []object{},
		"coverage": object{"node": "n1", "gaps": []object{}, "rules": []string{}}}
	return s
}

// crowdedLanes returns a mutex with a long queue, twelve readers that block a writer, a semaphore whose clients take
// turns, and a burst of short locks.
func crowdedLanes() []lane {
	const m = time.Minute
	mutex := lane{name: "exports", waiters: 14}
	mutex.add("holder-1:4100", 25*m, 0, 25*m, "held")
	readers := lane{name: "schema", waiters: 1}
	for i := range 12 {
		age := time.Duration(30-i) * m
		readers.add(fmt.Sprint("reader-", i+1), age, 0, age, "held")
	}
	semaphore := lane{name: "gpu"}
	for i := range 20 {
		semaphore.add(fmt.Sprint("train-", i+1), time.Duration(25-i/4*5)*m, 14*m, 5*m, "released")
	}
	burst := lane{name: "rate/" + strings.Repeat("a-long-name/", 8)}
	for i := range 30 {
		burst.add("api", 20*m-time.Duration(i)*10*time.Millisecond, 0, 5*time.Millisecond, "released")
	}
	burst.add("crashed", 20*m-time.Second, 0, time.Second, "expired")
	burst.add("next", 20*m-2*time.Second, 0, 10*m, "released")
	return []lane{mutex, readers, semaphore, burst}
}

// randomLane returns a name with up to 16 concurrent holders, whose locks last from no time to many minutes.
func randomLane(r *rand.Rand, name string) lane {
	pick := func(choices ...int) int { return choices[r.IntN(len(choices))] }
	someTime := func() time.Duration {
		return time.Duration(r.IntN(pick(1, 10, 5_000, 600_000))) * time.Millisecond
	}
	ends := []string{"released", "released", "released", "expired", "forced", "revoked", "maximum"}
	l := lane{name: name + strings.Repeat("/long", pick(0, 0, 40)), waiters: pick(0, 0, 1, 7, 10, 500)}
	for range pick(1, 1, 4, 9, 16) {
		age := time.Duration(r.IntN(3600)) * time.Second
		for range pick(1, 3, 12) {
			owner := strings.Repeat("worker.", pick(0, 1, 20))
			held := someTime()
			if held >= age {
				l.add(owner, age, someTime(), age, "held")
				break
			}
			record := l.add(owner, age, someTime(), held, ends[r.IntN(len(ends))])
			age -= held
			if r.IntN(8) == 0 {
				record["blockedUntil"] = time.Now().Add(someTime() - age)
			}
		}
	}
	return l
}

// measureTimeline describes the boxes that overlap or leave the figure, and adds up what each lane draws and counts.
const measureTimeline = `(() => {
	const tolerance = 0.1; // the browser rounds positions to 1/64 of a pixel
	document.getElementById('legend').scrollIntoView(); // otherwise the axis floats above the lanes
	const figure = document.getElementById('timeline-figure').getBoundingClientRect();
	const boxOf = (e) => {
		if (!e.matches('.axis > *')) return e.getBoundingClientRect();
		const text = new Range();
		text.selectNodeContents(e);
		return text.getBoundingClientRect();
	};
	const describe = ({e, box}) => e.className + ' ' + (e.title || e.textContent) + ' at ' + JSON.stringify(box);
	const boxes = [...document.querySelectorAll('#timeline :is(.span, .wait, .lane-name, .omitted, .axis > *), #legend')]
		.filter((e) => e.checkVisibility()).map((e) => ({e, box: boxOf(e)}));
	const problems = [];
	boxes.forEach((a, i) => {
		if (a.box.left < figure.left || a.box.right > figure.right) problems.push('outside the figure: ' + describe(a));
		if (a.e.matches('.span') && a.box.width < 3.5) problems.push('too narrow: ' + describe(a));
		if (a.e.scrollWidth > a.e.clientWidth && getComputedStyle(a.e).overflowX !== 'hidden') problems.push('text overflows: ' + describe(a));
		for (const b of boxes.slice(0, i)) {
			const across = Math.min(a.box.right, b.box.right) - Math.max(a.box.left, b.box.left);
			const down = Math.min(a.box.bottom, b.box.bottom) - Math.max(a.box.top, b.box.top);
			if (across > tolerance && down > tolerance) problems.push(describe(a) + ' covers ' + describe(b));
		}
	});
	const lanes = {};
	for (const lane of document.querySelectorAll('.lane')) {
		const counted = (noun) => Number(lane.innerText.match('(\\d+) more ' + noun)?.[1] ?? 0);
		lanes[lane.firstChild.title] = {
			locks: lane.querySelectorAll('.span').length + counted('lock'),
			waiters: lane.querySelectorAll('.wait[title*="waiting since"]').length + counted('waiter'),
		};
	}
	return {problems, lanes};
})()`

// checkTimeline checks at several widths that nothing overlaps, and that every lock and waiter is drawn or counted.
func (p tab) checkTimeline(lanes []lane) {
	p.Helper()
	type measurement struct {
		Problems []string
		Lanes    map[string]struct{ Locks, Waiters int }
	}
	p.until(`document.querySelector('#timeline .lane')`)
	p.until(`(addEventListener('resize', () => { window.drawnFor = innerWidth }), window.drawnFor = innerWidth)`)
	for _, width := range []int64{1200, 720, 320} {
		p.do(chromedp.EmulateViewport(width, 800))
		p.until(fmt.Sprint("window.drawnFor === ", width))
		got, err := chromedp.Run(p.ctx, chromedp.Evaluate[measurement](measureTimeline))
		if err != nil {
			p.Fatal(err)
		}
		if len(got.Problems) > 0 {
			p.Errorf("width %d: %d problems, the first: %s", width, len(got.Problems), got.Problems[0])
		}
		for _, l := range lanes {
			if shown := got.Lanes[l.name]; shown.Locks != len(l.records) || shown.Waiters != l.waiters {
				p.Errorf("width %d: %s draws or counts %+v, want %d locks and %d waiters", width, l.name, shown, len(l.records), l.waiters)
			}
		}
	}
}

func TestTimelineCountsWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	lanes := crowdedLanes()
	s := timelineScene(lanes...)
	p := open(t, s.serve(t)+s.query, chromedp.EmulateViewport(1200, 800))
	p.shows(`.lane:has([title="exports"])`, "holder-1:4100", "waiter-1.", "Not drawn: 7 more waiters")
	p.shows(`.lane:has([title="schema"])`, "reader-8", "Not drawn: 4 more locks")
	p.until(`document.querySelector('.lane:has([title="schema"]) .wait')`)
	p.until(`document.querySelectorAll('.lane:has([title="gpu"]) .span').length === 20`)
	p.shows(`.lane:has([title="gpu"])`, "earlier waits")
	// Consecutive locks stay on one track, and neither an expiry nor a long lock is lost among the short ones.
	p.shows(`.lane:has([title^="rate/"]) .track:only-child:has(.expired)`, "next")
	p.checkTimeline(lanes)
}

func TestAxisStaysInSight(t *testing.T) {
	t.Parallel()
	s := timelineScene(crowdedLanes()...)
	p := open(t, s.serve(t)+s.query, chromedp.EmulateViewport(1200, 400))
	p.until(`document.querySelector('#timeline .lane')`)
	p.do(chromedp.Evaluate[chromedp.Void](`document.getElementById('timeline').scrollIntoView()`))
	p.until(`document.getElementById('timeline').getBoundingClientRect().bottom > innerHeight`)
	p.until(`document.elementFromPoint(innerWidth / 2, innerHeight - 10).closest('.axis')`)
}

func TestGeneratedTimelinesHaveNoOverlap(t *testing.T) {
	t.Parallel()
	periods := []string{"", "&since=10m", "&since=7d"}
	for seed := range 6 {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			var lanes []lane
			for i := range 10 {
				lanes = append(lanes, randomLane(r, fmt.Sprint("name-", i)))
			}
			s := timelineScene(lanes...)
			open(t, s.serve(t)+s.query+periods[seed%len(periods)]).checkTimeline(lanes)
		})
	}
}

func TestRequestedPeriodFillsTimeline(t *testing.T) {
	t.Parallel()
	minute := time.Now().Add(-48 * time.Hour).UTC().Truncate(time.Minute)
	add := func(l *lane, granted, held time.Duration, end string) {
		l.add(end, 0, 0, held, end)["grantedAt"] = minute.Add(granted)
	}
	l := lane{name: "pool"}
	add(&l, -time.Hour, 49*time.Hour, "held")
	add(&l, 15*time.Second, 30*time.Second, "released")
	add(&l, 20*time.Second, time.Hour, "expired")
	s := timelineScene(l)
	address := s.serve(t) + s.query
	for _, tt := range []struct {
		field, layout string
		after         time.Duration
		percent       int // of the width that the released lock takes
	}{
		{"at", "2006-01-02 15:04", 0, 50},
		{"at", time.DateTime, 30 * time.Second, 100},
		{"until", "2006-01-02 15:04", 0, 65},
	} {
		p := open(t, address, timeZone("UTC"))
		p.search(tt.field, minute.Add(tt.after).Format(tt.layout))
		p.shows("#period", minute.Format("2006-01-02"))
		p.until(fmt.Sprintf(`Math.round(parseFloat(document.querySelector('#timeline .released')?.style.width)) === %d`, tt.percent))
		p.until(`document.querySelector('#timeline .expired.later')`)
		p.shows("#legend", "ended later")
	}
}
