package browsertest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

func TestPressHitsMovingElement(t *testing.T) {
	t.Parallel()
	p := open(t, `data:text/html,<button onmousedown="style.marginTop = '200px'" onclick="innerText++">0</button>`)
	p.press("button")
	p.shows("button", "1")
}

func TestPressWaitsWhileElementIsCovered(t *testing.T) {
	t.Parallel()
	p := open(t, `data:text/html,<button onclick="innerText = cover.hidden ? 'free' : 'covered'">Press</button>`+
		`<div id="cover" style="position: fixed; inset: 0"></div>`)
	p.until(`setTimeout(() => { cover.hidden = true }, 200)`)
	p.press("button")
	p.shows("button", "free")
}

func TestReloadWaitsForNewDocumentAfterURLChange(t *testing.T) {
	t.Parallel()
	var loads atomic.Int32
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<body onbeforeunload="history.replaceState(null, '', '?changed')"><script src="slow.js"></script>`)
		fmt.Fprint(w, loads.Add(1))
	})
	mux.HandleFunc("/slow.js", func(http.ResponseWriter, *http.Request) { time.Sleep(200 * time.Millisecond) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	p := open(t, server.URL)
	p.reload()
	if got := p.text(); got != "2" {
		t.Errorf("got the page text %q, want that of the second load", got)
	}
}
