package browsertest_test

import (
	"fmt"
	"testing"
)

func TestInvalidEscapeInURLIsReported(t *testing.T) {
	t.Parallel()
	address := incident().serve(t)
	p := open(t, address+"?view=history&owner=%C3")
	p.shows("#records", "billing")
	p.shows("#notices", "not valid UTF-8")
	p.navigate(address + "?prefix=a%FF")
	p.shows("#notices", "not valid UTF-8")
	p.navigate(address + "?prefix=100%&search=%EF%BF%BD")
	p.shows("#count", "No locks with prefix “100%”")
	p.lacks("not valid UTF-8")
}

func TestFiltersRejectUnpairedSurrogates(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	p := open(t, c.url(c.leader()))
	p.shows("main", "No locks")
	// The protocol of DevTools cannot type such text.
	enter := func(selector, literal string) {
		p.until(fmt.Sprintf(`(window.field = document.querySelector(%q), field.value = %s,
			field.dispatchEvent(new Event('input', {bubbles: true})))`, selector, literal))
	}
	enter("#prefix", `'a\ud800'`)
	p.until(`field.validationMessage.includes('not valid Unicode') && location.search === ''`)
	enter("#prefix", `'\ud83d\ude00\ufffd'`)
	p.until(`field.validity.valid && location.search === '?prefix=%F0%9F%98%80%EF%BF%BD'`)

	p.press("#to-history")
	enter("#query [name=owner]", `'a\udc00'`)
	p.until(`(field.form.requestSubmit(), !field.validity.valid && !location.search.includes('owner'))`)
	p.press("#to-contention")
	p.until(`field.validity.valid`)
}
