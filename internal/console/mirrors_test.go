package console

import (
	"regexp"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/console/view"
)

func TestMirrorPagesTellUnknownLagFromNone(t *testing.T) {
	v, err := view.New("")
	if err != nil {
		t.Fatal(err)
	}
	m := mirrors.Mirror{
		Mirror: health.Mirror{Name: "dr", SourceClusterID: "<b>", State: "active", ReadOnlyTopics: 2, StoppedTopics: 1},
		Topics: []mirrors.Topic{
			{Name: "a", State: mirrors.Mirroring, MirrorLag: health.MirrorLag{Records: new(int64(0)), Seconds: new(int64(42))}},
			{Name: "b", State: mirrors.Stopped, Reason: "it was deleted"},
		},
		Notes: []mirrors.Note{{Kind: "conflict", Topic: "c", Message: "it exists"}},
	}
	for page, tt := range map[string]struct {
		data any
		want string
	}{
		"mirrors": {list[mirrors.Mirror]{Rows: []mirrors.Mirror{m}}, "dr &lt;b&gt; active needs attention 2 1 0 unknown unknown"},
		"mirror": {
			mirrorPage{list: list[mirrors.Topic]{Rows: m.Topics}, Mirror: m, Errors: mirrors.Errors(m.Topics), Notes: m.Notes},
			"b has stopped: it was deleted.* c: it exists.* a mirroring 0 0 42 s b stopped 0 unknown unknown",
		},
	} {
		html, err := v.Render(page, view.Page{Data: tt.data})
		got := strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(string(html), " ")), " ")
		if !regexp.MustCompile(tt.want).MatchString(got) || err != nil {
			t.Errorf("%s: got %q, %v; want %q", page, got, err, tt.want)
		}
	}
}
