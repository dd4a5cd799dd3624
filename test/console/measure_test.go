package console

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func needMeasure(t *testing.T) {
	if os.Getenv("TEST_MEASURE") == "" {
		t.Skip("run make bench-console")
	}
}

// medians runs the functions in turns three times, and returns the median duration of each.
func medians(runs ...func()) (result []time.Duration) {
	samples := make([][]time.Duration, len(runs))
	for range 3 {
		for i, run := range runs {
			start := time.Now()
			run()
			samples[i] = append(samples[i], time.Since(start))
		}
	}
	for _, s := range samples {
		result = append(result, slices.Sorted(slices.Values(s))[1])
	}
	return result
}

func (p *process) peakMemory() string {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
	return regexp.MustCompile(`VmHWM:.*`).FindString(string(status))
}

func startWith(t *testing.T, topics, groups int) *process {
	c := startCluster(t, 1)
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprintf("topic-%d", i))
	}
	for some := range slices.Chunk(names, 250) {
		check(t, must(c.admin.CreateTopics(t.Context(), 1, 1, nil, some...)).Error())
	}
	for i := range groups {
		c.commit(t, fmt.Sprintf("group-%d", i), names[i], 0)
	}
	p := startConsole(t, c.Bootstrap(), "--allow-anonymous")
	start := time.Now()
	get(http.DefaultClient, p.base+"/topics")
	get(http.DefaultClient, p.base+"/groups")
	t.Logf("%d topics: the first pages took %v", topics, time.Since(start))
	return p
}

func TestMeasureLists(t *testing.T) {
	needMeasure(t)
	const requests = 300
	small, large := startWith(t, 500, 200), startWith(t, 5000, 2000)
	for _, page := range []string{"/topics?page=2", "/topics?q=1&sort=size&page=2", "/groups?sort=lag&page=2"} {
		load := func(p *process) func() {
			return func() {
				for range requests {
					if body := get(http.DefaultClient, p.base+page); !strings.Contains(body, "51–100 of") {
						t.Fatal(body)
					}
				}
			}
		}
		took := medians(load(small), load(large))
		t.Logf("%s: %v small, %v large, ratio %.2f", page, took[0]/requests, took[1]/requests, took[1].Seconds()/took[0].Seconds())
	}
	t.Log(large.peakMemory())
}

func TestMeasureSearch(t *testing.T) {
	needMeasure(t)
	c := startCluster(t, 1)
	c.createTopic(t, "large", 6)
	for range 64 {
		c.produce(t, "large", filler(16<<10)...)
	}
	p := startConsole(t, c.Bootstrap(), "--allow-anonymous")
	queries := []string{"q=needle", "q=fox", "by=field&q=id=7", `by=regexp&q=\d-needle|timeout`, `by=regexp&q=(?i)needle\d`}
	runs := []func(){func() { check(t, c.command(t, "consume", "large").Run()) }}
	for _, query := range queries {
		runs = append(runs, func() {
			if body := get(http.DefaultClient, p.base+"/topics/large/search?"+query); !strings.Contains(body, "Scanned 1,048,576 records (1.0 GiB)") {
				t.Fatalf("%.2000s", body[strings.LastIndex(body, "<header"):])
			}
		})
	}
	took := medians(runs...)
	for i, query := range queries {
		t.Logf("%s: %v, at %.2f times the rate of consume (%v)", query, took[i+1], took[0].Seconds()/took[i+1].Seconds(), took[0])
	}
	t.Log(p.peakMemory())
}
