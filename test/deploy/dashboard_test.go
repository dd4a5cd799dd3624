//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const prometheus = "http://127.0.0.1:9090/api/v1/"

func TestDashboard(t *testing.T) {
	var dashboard struct {
		Templating struct{ List []struct{ Query string } }
		Panels     []struct {
			Targets []struct{ Expr, LegendFormat string }
		}
	}
	text, err := os.ReadFile(filepath.Join(top, "deploy/grafana/dashboard.json"))
	must(t, err)
	must(t, json.Unmarshal(text, &dashboard))

	composeUp(t, "cluster")
	host := unpackArchive(t)
	host.await(t, "cluster", "status")
	new(ledger).exchange(t, host)
	host.run(t, "consume", "orders", "-g", "billing", "--timeout=1m")
	host.run(t, "consume", "orders", "-g", "workers", "--share", "--timeout=1m")
	host.start(t, "bench", "e2e", "orders", "--rate=50", "--duration=10m")
	host.run(t, "topic", "create", "compacted", "-c", "cleanup.policy=compact")
	host.fails(t, "key", "produce", "compacted", "value") // for the panel of errors

	queries := 0
	for _, variable := range dashboard.Templating.List {
		if m := regexp.MustCompile(`^label_values\((.*), \w+\)$`).FindStringSubmatch(variable.Query); m != nil {
			eventually(t, func() error { return hasData(m[1], "") })
			queries++
		}
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries++
			if strings.Contains(target.Expr, "chronik_backup_") || strings.Contains(target.Expr, "chronik_mirror_") {
				continue // this cluster has no object store and no mirror; tests in internal/cli check the names
			}
			eventually(t, func() error { return hasData(target.Expr, target.LegendFormat) })
		}
	}
	if want := strings.Count(string(text), `"expr"`) + strings.Count(string(text), "label_values"); queries != want {
		t.Errorf("ran %d of the %d queries", queries, want)
	}
	t.Logf("checked %d queries", queries)

	eventually(t, func() error { return hasData("sum(up) == 3", "") })
	rules, err := get(http.DefaultClient, prometheus+"rules")
	must(t, err)
	contains(t, string(rules), "ChronikNodeDown")
}

var (
	variables   = strings.NewReplacer("$job", "chronik", "$namespace", ".*", "$cluster", "compose", "$__rate_interval", "1m", "$__interval", "5s")
	legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)
)

// hasData checks that a query returns numbers, with the labels that its legend shows.
func hasData(query, legend string) error {
	body, err := get(http.DefaultClient, prometheus+"query?query="+url.QueryEscape(variables.Replace(query)))
	if err != nil {
		return err
	}
	var response struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return err
	}
	if len(response.Data.Result) == 0 {
		return fmt.Errorf("%s returns no data", query)
	}
	for _, series := range response.Data.Result {
		if series.Value[1] == "NaN" {
			return fmt.Errorf("%s returns NaN", query)
		}
		for _, m := range legendLabel.FindAllStringSubmatch(legend, -1) {
			if series.Metric[m[1]] == "" {
				return fmt.Errorf("%s lacks the label %s", query, m[1])
			}
		}
	}
	return nil
}
