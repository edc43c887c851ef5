package browsertest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/semanode/sema/internal/testutil"
)

// patience is how long anything may take on a busy machine.
const patience = 30 * time.Second

type action = chromedp.Action[chromedp.Void]

// tab is a page of the browser in a test.
type tab struct {
	*testing.T
	ctx   context.Context
	close func()
}

// open opens url in a new tab. An uncaught exception in the page fails the test.
func open(t *testing.T, url string, before ...action) tab {
	t.Helper()
	if noBrowser != nil {
		testutil.Missing(t, "CHROMIUM", "%v", noBrowser)
	}
	ctx, cancel := chromedp.NewContext(browser)
	t.Cleanup(cancel)
	p := tab{t, ctx, cancel}
	if err := chromedp.Listen(ctx, func(event any) {
		if thrown, ok := event.(*runtime.EventExceptionThrown); ok {
			t.Errorf("the page has thrown: %v", thrown.ExceptionDetails)
		}
	}); err != nil {
		t.Fatal(err)
	}
	p.do(before...)
	p.navigate(url)
	return p
}

func (p tab) do(actions ...action) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		p.Fatal(err)
	}
}

// navigate loads url.
func (p tab) navigate(url string) {
	p.Helper()
	p.load(chromedp.Navigate(url))
}

// reload loads the current URL again.
func (p tab) reload() {
	p.Helper()
	p.load(chromedp.Reload())
}

// load runs a navigation and waits until the new document has loaded. The navigation itself may return earlier, because
// chromedp mistakes the event of a preceding pushState or replaceState call for its completion.
func (p tab) load(navigation action) {
	p.Helper()
	p.do(chromedp.Evaluate[chromedp.Void](`window.outdated = true`), navigation)
	p.until(`!window.outdated && document.readyState === 'complete'`)
}

// until waits until an expression is true in the page. Unlike [chromedp.Poll], it continues in a new document.
// An exception fails the test.
func (p tab) until(expression string) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	for ; ; time.Sleep(20 * time.Millisecond) {
		ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+expression+")"))
		if ok {
			return
		}
		if _, thrown := errors.AsType[*chromedp.ExceptionError](err); thrown || ctx.Err() != nil {
			p.Fatalf("never true: %s (%v). Page text:\n%s", expression, err, p.text())
		}
	}
}

// text returns the text of the page for a failure message.
func (p tab) text() string {
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body.innerText`))
	if err != nil {
		return err.Error()
	}
	return text
}

// shows waits until the element that a selector finds has all of these texts.
func (p tab) shows(selector string, texts ...string) {
	p.Helper()
	wanted, err := json.Marshal(texts)
	if err != nil {
		p.Fatal(err)
	}
	p.until(fmt.Sprintf(`%s.every((text) => document.querySelector(%q)?.innerText.includes(text))`, wanted, selector))
}

// hides waits until the element that a selector finds is not displayed.
func (p tab) hides(selector string) {
	p.Helper()
	p.until(fmt.Sprintf(`!document.querySelector(%q).checkVisibility()`, selector))
}

// lacks fails the test if the page displays a text.
func (p tab) lacks(text string) {
	p.Helper()
	if all := p.text(); strings.Contains(all, text) {
		p.Errorf("the page displays %q:\n%s", text, all)
	}
}

// press clicks the first element that matches selector, once it is visible, enabled and not covered.
//
// It finds and clicks the element in one task of the page. [chromedp.Click] sends mouse events to coordinates that it
// has read earlier, so it misses an element that a live update has moved.
func (p tab) press(selector string) {
	p.Helper()
	p.until(fmt.Sprintf(`((target) => {
		if (!target?.checkVisibility() || target.ariaDisabled) return false;
		target.scrollIntoView({block: 'nearest', inline: 'nearest'});
		const {x, y, width, height} = target.getClientRects()[0];
		if (!target.contains(document.elementFromPoint(x + width / 2, y + height / 2))) return false;
		target.focus();
		target.click();
		return true;
	})(document.querySelector(%q))`, selector))
}

// focus moves the focus to the first element that matches selector, once that is possible.
func (p tab) focus(selector string) {
	p.Helper()
	p.until(fmt.Sprintf(`((target) => {
		target?.focus();
		return target === document.activeElement;
	})(document.querySelector(%q))`, selector))
}

// fill types text into the first field that matches selector.
func (p tab) fill(selector, text string) {
	p.Helper()
	p.focus(selector)
	p.types(text)
}

// types presses keys, wherever the focus is.
func (p tab) types(keys string) {
	p.Helper()
	p.do(chromedp.KeyEvent(keys))
}

// focused waits until the element with this id has the focus.
func (p tab) focused(id string) {
	p.Helper()
	p.until(fmt.Sprintf(`document.activeElement.id === %q`, id))
}
