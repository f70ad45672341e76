//go:build compat

package console

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"troupe/integration/harness"
)

var shots = flag.String("console.shots", "", "keep screenshots in this directory")

const wide, narrow, height = 1240, 390, 660

// tab is a page in Chromium. It has no mouse, so whatever a test does, the keyboard can do.
type tab struct {
	t     *testing.T
	ctx   context.Context
	close context.CancelFunc
	// checksLayout turns look on.
	checksLayout bool
}

func startBrowser(t *testing.T) *tab {
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("no Chromium on this machine (apt-get install chromium)")
	}
	options := []chromedp.ExecAllocatorOption{chromedp.ExecPath(path), chromedp.Flag("no-sandbox", os.Geteuid() == 0)}
	for name := range strings.FieldsSeq("headless disable-gpu disable-quic no-first-run disable-background-networking " +
		"disable-component-update disable-sync disable-dev-shm-usage hide-scrollbars") {
		options = append(options, chromedp.Flag(name, true))
	}
	ctx, cancel := chromedp.NewExecAllocator(harness.Context(t, 8*waitTimeout), options...)
	t.Cleanup(cancel)
	return (&tab{t: t, ctx: ctx}).newTab()
}

// newTab opens a tab that fails the test on an exception, a violation of the content security policy, or another error
// in the browser's console. A request may fail, since tests stop members and troupectl.
func (b *tab) newTab() *tab {
	n := &tab{t: b.t}
	n.ctx, n.close = chromedp.NewContext(b.ctx)
	n.do(chromedp.EmulateViewport(wide, height))
	_, err := chromedp.Call(n.ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{
		Source: `for (const type of ['error', 'unhandledrejection', 'securitypolicyviolation']) {
			addEventListener(type, e => {
				sessionStorage.fault = type + ': ' + (e.message ?? e.reason ?? e.violatedDirective);
			});
		}`,
	})
	must(b.t, err)
	must(b.t, chromedp.Listen(n.ctx, func(event any) {
		if e, ok := event.(*log.EventEntryAdded); ok && e.Entry.Level == "error" && b.t.Context().Err() == nil {
			report := b.t.Errorf
			if e.Entry.Source == "network" {
				report = b.t.Logf
			}
			report("the browser's console says: %s (%s)", e.Entry.Text, e.Entry.URL)
		}
	}))
	return n
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	must(b.t, chromedp.Do(b.ctx, steps...))
}

func (b *tab) open(address string) {
	b.t.Helper()
	b.do(chromedp.Navigate(address))
}

func (b *tab) press(keys string) {
	b.t.Helper()
	b.do(chromedp.KeyEvent(keys))
}

// await waits until the value of a script on a loaded page contains the texts.
func (b *tab) await(script string, texts ...string) (value string) {
	b.t.Helper()
	harness.Eventually(b.t, waitTimeout, script, func() error {
		state, err := chromedp.Run(b.ctx, chromedp.Evaluate[[3]string](
			"[sessionStorage.fault ?? '', document.readyState, String("+script+")]"))
		if state[0] != "" {
			b.t.Fatal(state[0])
		}
		if err != nil || state[1] != "complete" {
			return fmt.Errorf("the page is %q: %w", state[1], err)
		}
		value = state[2]
		return contains(value, texts...)
	})
	return value
}

// shows waits until the visible text of an element contains the texts.
func (b *tab) shows(selector string, texts ...string) string {
	b.t.Helper()
	return b.await(fmt.Sprintf("document.querySelector(%q).innerText", selector), texts...)
}

// controls is a script for all visible elements that a user can act on or scroll.
const controls = "[...document.querySelectorAll('a[href], button, input, textarea, pre')]" +
	".filter(e => e.checkVisibility())"

// focus goes to the last control with a text or an ID. look checks that the Tab key reaches them all.
func (b *tab) focus(name string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%s.findLast(e => [e.id, e.innerText.trim()].includes(%q)).focus()", controls, name))
}

// leave presses keys that lead to another page, and waits for it.
func (b *tab) leave(keys string) {
	b.t.Helper()
	b.await("window.left = true")
	b.press(keys)
	b.await("window.left && document.body.innerText", "undefined")
}

// follow follows links or buttons that each lead to another page.
func (b *tab) follow(names ...string) {
	b.t.Helper()
	for _, name := range names {
		b.focus(name)
		b.leave(kb.Enter)
	}
}

// submit presses a button whose result appears on the same page.
func (b *tab) submit(name string, result ...string) {
	b.t.Helper()
	b.focus(name)
	b.press(kb.Enter)
	b.shows("#result", result...)
}

// checkLayout checks that a view fits a phone and a desktop, and that the Tab key reaches all its controls.
func (b *tab) checkLayout(view string) {
	b.t.Helper()
	if !b.checksLayout {
		return
	}
	for _, width := range []int64{narrow, wide} {
		b.do(chromedp.EmulateViewport(width, height))
		b.await("innerWidth + ' ' + (document.documentElement.scrollWidth <= innerWidth)", fmt.Sprint(width, " true"))
		if *shots != "" {
			picture, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
			must(b.t, err)
			name := fmt.Sprintf("%s-%d.png", view, width)
			must(b.t, os.WriteFile(filepath.Join(*shots, name), picture, 0o644))
		}
	}
	b.await("addEventListener('focusin', e => e.target.reached = true), " + controls + "[0].focus()")
	b.press(b.await(`'\t'.repeat(` + controls + ".length - 1)"))
	b.await("JSON.stringify("+controls+".slice(1).filter(e => !e.reached).map(e => e.outerHTML))", "[]")
}
