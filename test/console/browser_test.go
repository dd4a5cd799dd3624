package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

func startBrowser(t *testing.T) context.Context {
	opts := []chromedp.ExecAllocatorOption{
		chromedp.Headless, chromedp.DisableGPU, chromedp.NoFirstRun, chromedp.NoDefaultBrowserCheck, chromedp.StartTimeout(proctest.Patience),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.Flag("password-store", "basic"),
	}
	for _, flag := range []string{
		"disable-quic", "disable-background-networking", "disable-component-update", "disable-sync", "disable-breakpad",
		"disable-dev-shm-usage", "disable-extensions", "no-proxy-server", "enable-automation",
	} {
		opts = append(opts, chromedp.Flag(flag, true))
	}
	if os.Geteuid() == 0 {
		opts = append(opts, chromedp.NoSandbox)
	}
	if program := os.Getenv("TEST_CHROMIUM"); program != "" {
		opts = append(opts, chromedp.ExecPath(program))
	}
	allocator, stop := chromedp.NewExecAllocator(context.Background(), opts...)
	t.Cleanup(stop)
	tab, closeTab := chromedp.NewContext(allocator)
	t.Cleanup(closeTab)
	check(t, chromedp.Do(tab, chromedp.EmulateViewport(1360, 850)))
	return tab
}

// user operates a console with the mouse and the keyboard.
type user struct {
	t    *testing.T
	tab  context.Context
	base string
}

func (u user) do(steps ...chromedp.Action[chromedp.Void]) {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.tab, proctest.Patience)
	defer cancel()
	check(u.t, chromedp.Do(ctx, steps...))
}

// await evaluates a JavaScript expression until it is truthy, and returns it as a string. Each %s is a quoted argument.
func (u user) await(expression string, args ...any) (result string) {
	u.t.Helper()
	for i, arg := range args {
		args[i] = must(json.Marshal(arg))
	}
	expression = fmt.Sprintf(expression, args...)
	defer func() {
		if result == "" {
			shown, _ := chromedp.Run(u.tab, chromedp.Evaluate[string]("location + '\\n' + document.body.innerText"))
			u.t.Logf("the browser shows %.3000s", shown)
		}
	}()
	script := `(async ($, $$) => document.readyState === "complete" && String(await (` + expression + `) || "") || "")` +
		`(s => document.querySelector(s), s => [...(document.querySelector("dialog[open]") ?? document).querySelectorAll(s)])`
	eventually(u.t, expression, func() bool {
		ctx, cancel := context.WithTimeout(u.tab, proctest.Patience)
		defer cancel()
		result, _ = chromedp.Run(ctx, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise)) // fails during a navigation
		return result != ""
	})
	return result
}

func (u user) open(path string) {
	u.t.Helper()
	u.do(chromedp.Navigate(u.base + path))
}

// sees waits for texts, in which one space stands for any white space.
func (u user) sees(texts ...string) {
	u.t.Helper()
	for _, text := range texts {
		u.await(`document.body.innerText.replace(/\s+/g, " ").includes(%s)`, text)
	}
}

func (u user) misses(text string) {
	u.t.Helper()
	u.await(`!document.body.innerText.includes(%s)`, text)
}

// press types keys. As on a keyboard, the character is part of the keydown event, so that a shortcut can prevent it.
// chromedp.KeyEvent sends the character separately, and so types it into the field that the shortcut has focused.
func (u user) press(keys string) {
	u.t.Helper()
	u.do(chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		for _, key := range keys {
			events := kb.Encode(key)
			down, up := *events[0], *events[len(events)-1]
			down.Text = kb.Keys[key].Text
			for _, event := range []input.DispatchKeyEventParams{down, up} {
				if _, err := cdp.Call(ctx, tab, input.DispatchKeyEvent, event); err != nil {
					return err
				}
			}
		}
		return nil
	}))
}

// click clicks the visible control with a label, in the open dialog if there is one.
func (u user) click(label string) {
	u.t.Helper()
	u.clickIn("", label)
}

// clickIn clicks a control in the table row that contains a text.
func (u user) clickIn(row, label string) {
	u.t.Helper()
	center := u.await(`$$("a, button, label, summary")
		.filter(e => e.checkVisibility() && (e.innerText.trim() || e.title) === %s && (e.closest("tr")?.innerText ?? "").includes(%s))
		.slice(0, 1).map(e => (e.scrollIntoView({block: "center"}), e.getClientRects()[0]))
		.map(r => (r.x + r.width / 2) + " " + (r.y + r.height / 2))[0]`, label, row)
	var x, y float64
	must(fmt.Sscan(center, &x, &y))
	u.do(chromedp.MouseClickXY(x, y))
}

// fill sets visible fields from names and values in turns, and leaves the focus in the last one.
func (u user) fill(namesAndValues ...string) {
	u.t.Helper()
	for pair := range slices.Chunk(namesAndValues, 2) {
		u.await(`$$("[name]").filter(e => e.name === %s && e.checkVisibility())
			.some(e => (e.focus(), e.value = %s, e.dispatchEvent(new Event("input", {bubbles: true}))))`, pair[0], pair[1])
	}
}

func (u user) submit(namesAndValues ...string) {
	u.t.Helper()
	u.fill(namesAndValues...)
	u.press("\r")
}

func (u user) signIn(name, password string) {
	u.t.Helper()
	u.open("/")
	u.submit("user", name, "password", password)
	u.sees("Overview")
}

// inspect checks what must hold on every page, and takes its pictures.
func (u user) inspect(name string) {
	u.t.Helper()
	u.await(`!$(".injected") && !(location + document.documentElement.outerHTML).includes(%s)`, adminPassword)
	u.await(`performance.getEntriesByType("resource").every(r => r.name.startsWith(%s))`, u.base)
	u.await(`$$("input:not([type=hidden]), select, textarea").every(e => e.labels.length || e.ariaLabel)`)
	u.photograph(name+"-dark", "dark")
	u.photograph(name, "light")
	u.do(chromedp.EmulateViewport(390, 850))
	u.await(`innerWidth === 390 && document.documentElement.scrollWidth <= 390`)
	u.photograph(name+"-phone", "light")
	u.do(chromedp.EmulateViewport(1360, 850))
	u.await(`innerWidth === 1360`)
}

func (u user) photograph(name, theme string) {
	if dir := os.Getenv("TEST_SCREENSHOTS"); dir != "" {
		u.await(`document.documentElement.dataset.theme = %s`, theme)
		check(u.t, os.WriteFile(filepath.Join(dir, name+".png"), must(chromedp.Run(u.tab, chromedp.CaptureScreenshot())), 0o644))
	}
}
