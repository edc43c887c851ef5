// Package browsertest_test tests the web UI end to end in Chromium.
package browsertest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/semanode/sema/internal/testutil"
)

var (
	browser   context.Context // parent context of all tabs
	noBrowser error           // why the browser is unavailable
)

func TestMain(m *testing.M) {
	stop := start()
	code := m.Run()
	stop()
	os.Exit(code)
}

// start starts the browser that all tests share.
func start() (stop func()) {
	path, err := find("chromium", "chromium-browser", "google-chrome", "google-chrome-stable")
	if err != nil {
		noBrowser = err
		return func() {}
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-gpu", true),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP "+proxyHost+" 127.0.0.1"))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium's sandbox does not run as root
	}
	allocator, end := chromedp.NewExecAllocator(context.Background(), options...)
	var cancel context.CancelFunc
	browser, cancel = chromedp.NewContext(allocator)
	if err := chromedp.Do(browser); err != nil {
		fmt.Fprintln(os.Stderr, "starting", path+":", err)
		os.Exit(1)
	}
	return func() {
		cancel()
		end()
	}
}

func find(names ...string) (string, error) {
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("no Chromium in PATH (apt-get install chromium)")
}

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
	p.do(append(before, chromedp.Navigate(url))...)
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

// until waits until an expression is true in the page.
func (p tab) until(expression string) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Poll[bool](expression, chromedp.WithPollingInterval(20*time.Millisecond), chromedp.WithPollingTimeout(patience))); err != nil {
		text, _ := chromedp.Run(p.ctx, chromedp.Evaluate[string](`document.body.innerText`))
		p.Fatalf("never true: %s (%v). Page text:\n%s", expression, err, text)
	}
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

// press clicks the first element that matches selector, once it is visible.
func (p tab) press(selector string) {
	p.Helper()
	p.do(chromedp.Click(selector, chromedp.NodeVisible))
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
