package browsertest_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/semanode/sema"
)

// phone emulates a phone, which unlike a narrow window also widens its dialogs if the page is too wide.
var phone = chromedp.EmulateViewport(390, 844, chromedp.EmulateMobile)

// fits fails the test if the page is wider than width, or if its dialog or its outcomes scroll sideways.
func (p tab) fits(width int) {
	p.Helper()
	tooWide := p.value(fmt.Sprintf(`[document.documentElement, release, outcomes]
		.filter((box) => box.scrollWidth > Math.min(box.clientWidth, %d) || box.getBoundingClientRect().right > %[1]d)
		.map((box) => (box.id || 'the page') + ' has ' + box.scrollWidth + ' px').join()`, width))
	if tooWide != "" {
		p.Errorf("%s at %.80s, want at most %d px", tooWide, p.location(), width)
	}
}

func TestLockWithLongNameCanBeReleasedOnPhone(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	for _, length := range []int{80, 500} {
		name := strings.Repeat("n", length)
		c.hold(c.client(0), name, "alice")
		p := open(t, c.url(0)+"?prefix="+name+"&open="+name, phone)
		p.shows("#ended-note", name)
		p.press(details(name) + " .danger")
		p.fits(390)
		p.until(`document.getElementById('release-confirm').getBoundingClientRect().bottom <= release.getBoundingClientRect().bottom`)
		p.press("#release-confirm")
		p.shows("#outcomes", "Done", name)
		p.fits(390)
	}
}

// longestScene has the longest possible text wherever a user chooses it.
func longestScene(name, owner string) scene {
	other := name[1:] + "x"
	holder := cannedHolder(owner, time.Hour)
	holder["also"] = []object{{"name": other}}
	lock := cannedLocks(holder, name)[0]
	lock["limit"] = cannedLimit(name, owner, 1)
	lock["waiting"] = 1
	lock["line"] = []object{{"position": 1, "owner": owner, "since": ago(time.Minute), "names": 2, "also": holder["also"]}}
	lock["reserved"] = 1
	lock["reservations"] = []object{{"owner": owner, "since": ago(time.Minute), "waitingFor": other}}
	grouped := cannedLocks(cannedHolder(owner, -time.Minute), numbered(name[2:]+"/%d", 10)...)

	s := incident()
	s.semaphores = append(grouped, lock)
	s.limits = []object{cannedLimit(name, owner, 1), cannedLimit(other, owner, 0), cannedLimit(name[2:]+"/0", owner, 2)}
	s.ended = []object{{"name": name, "owner": owner, "holderToken": "2", "forced": true, "at": ago(0)}}
	s.deadlocks[0]["waiters"] = []object{{"owner": owner, "holds": []string{name}, "waitingFor": other}}
	s.status = object{"nodes": []object{{"id": owner, "grpcAddr": owner, "leader": true, "version": owner}}, "warnings": []string{name}}
	coverage := object{"node": owner, "rules": []string{}, "gaps": []object{{"to": ago(time.Hour), "reason": "crash", "recordedBy": owner}}}
	record := s.history["records"].([]object)[0]
	record["parts"] = []object{{"name": name}, {"name": other}}
	record["owner"] = owner
	record["identity"] = owner
	summary := s.history["summaries"].([]object)[0]
	summary["name"] = name
	summary["owners"] = []string{owner, owner}
	s.history["coverage"] = coverage
	s.ranking = object{"coverage": coverage, "names": []object{summary}}
	return s
}

func TestLongestTextWidensNoScreen(t *testing.T) {
	t.Parallel()
	name := strings.Repeat("W", sema.MaxNameBytes)
	owner := "W" + strings.Repeat(" ", sema.MaxOwnerBytes/2-1) + strings.Repeat("W", sema.MaxOwnerBytes/2)
	address := longestScene(name, owner).serve(t)
	screens := []struct{ query, selector, text string }{
		{"open=NAME&open=" + name[2:] + "/", "#semaphores", "also needs"},
		{"prefix=NAME&open=NAME", "#limits", "limited to 1"},
		{"prefix=" + strings.ToLower(name) + "&search=NAME", "#ended-note", "None with prefix"},
		{"view=limits&search=" + name[2:], "#limits", "paused"},
		{"view=history&prefix=NAME", "#records", "still waiting"},
		{"view=history&owner=" + url.QueryEscape(owner), "#possible", "summary of"},
		{"view=history&at=NAME", "#query-status", "Cannot search"},
		{"view=contention&prefix=NAME", "#ranking", "48,211"},
	}
	p := open(t, "about:blank", phone)
	fitsEveryWidth := func() {
		t.Helper()
		p.fits(390)
		for _, width := range []int{1200, 800} {
			p.do(chromedp.EmulateViewport(int64(width), 844))
			p.until(fmt.Sprint("innerWidth === ", width))
			p.fits(width)
		}
		p.do(phone)
	}
	load := func(query string) { p.navigate(address + "?" + strings.ReplaceAll(query, "NAME", name)) }
	for _, screen := range screens {
		load(screen.query)
		p.shows(screen.selector, screen.text)
		p.shows("#deadlocks", name)
		p.shows("#notices", name)
		p.until(`!document.querySelectorAll('details').forEach((details) => { details.open = true })`)
		fitsEveryWidth()
	}
	for _, button := range []string{".primary", ".danger"} {
		load("open=NAME")
		p.press(details(name) + " " + button)
		p.shows("#release", "is paused by")
		fitsEveryWidth()
	}
}
