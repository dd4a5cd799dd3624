package console

import (
	"regexp"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/console/monitor"
	"github.com/chronik-stream/chronik/internal/console/view"
)

func TestOverviewShowsTheAgeOfTheBackup(t *testing.T) {
	v, err := view.New("")
	if err != nil {
		t.Fatal(err)
	}
	figure, tags := regexp.MustCompile(`(?s)<div id="backup".*?</div>`), regexp.MustCompile(`<[^>]*>`)
	for want, backup := range map[string]*health.Backup{
		"":                               nil,
		"Last backup None overdue":       {Enabled: true, Overdue: true},
		"Last backup 42 s ago":           {Enabled: true, Point: new(int64(7)), AgeSeconds: new(int64(42))},
		"Last backup 20 min ago overdue": {Enabled: true, Overdue: true, Point: new(int64(7)), AgeSeconds: new(int64(1200))},
		"Last backup 42 s ago degraded":  {Enabled: true, Degraded: true, Point: new(int64(7)), AgeSeconds: new(int64(42))},
		"Last backup 20 h ago disabled":  {Point: new(int64(7)), AgeSeconds: new(int64(72000))},
	} {
		status := &health.Status{Healthy: true, Backup: backup}
		html, err := v.Render("overview", view.Page{Data: overviewPage{Cluster: &monitor.Cluster{Status: status}, Verdict: judgeCluster(status)}})
		if got := strings.Join(strings.Fields(tags.ReplaceAllString(figure.FindString(string(html)), " ")), " "); got != want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestOverviewShowsEachDirectory(t *testing.T) {
	v, err := view.New("")
	if err != nil {
		t.Fatal(err)
	}
	status := &health.Status{Healthy: true}
	dirs := []monitor.Dir{{Path: "/a", Slow: true, Capacity: 100, Free: 40}, {Path: "/b", Offline: true}, {Path: "/c", Cordoned: true, Capacity: 100, Free: 90}}
	nodes := []monitor.Node{{State: "serving", Dirs: dirs}, {State: "down"}}
	html, err := v.Render("overview", view.Page{Data: overviewPage{Cluster: &monitor.Cluster{Status: status, Nodes: nodes}, Verdict: judgeCluster(status)}})
	text := strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(string(html), " ")), " ")
	if want := "40 B free slow /a offline /b 90 B free cordoned /c"; err != nil || !strings.Contains(text, want) {
		t.Errorf("got %q, %v; want %q", text, err, want)
	}
}

func TestOverviewReportsUncleanElections(t *testing.T) {
	v := judgeCluster(&health.Status{Healthy: true, Unclean: []string{"orders-0: node 2 was elected at 2026-01-02T03:04:05Z"}})
	if want := "1 unclean election may have lost records"; !strings.Contains(strings.Join(v.Details, "\n"), want) {
		t.Errorf("got %+v, want %q", v, want)
	}
}
