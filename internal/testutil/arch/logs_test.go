package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strconv"
	"testing"
)

// maxLogMessage leaves room for what happened and its consequence. Details and advice belong in attributes.
const maxLogMessage = 115

var (
	// The message is the first argument of a plainLog call, and the third of slog's Log and of a Limiter's Warn.
	plainLog   = regexp.MustCompile(`(?i:log|logger|\bl)\.(Debug|Info|Warn|Error)$|\.(warn|warnLimited)$`)
	leveledLog = regexp.MustCompile(`(?i:log|logger)\.Log$|\.Warn$`)
	// logMessage starts with a lowercase letter or an acronym, and is not made of sentences.
	logMessage  = regexp.MustCompile(`^([a-z]|[A-Z]{2})([^.]|\.\S)*$`)
	logKey      = regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
	electionLog = map[string]bool{"Elected as Raft leader": true} // documented, so it keeps its wording

	// preferredKeys maps log keys to the key that the rest of the code uses for the same thing.
	preferredKeys = map[string]string{
		"err": `"error"`, "because": `"reason"`, "do": `"advice"`, "hint": `"advice"`, "in": `"retry_in"`,
		"suppressed": "logging.Suppressed",
	}
)

// Log messages are short lowercase phrases, followed by attributes with snake_case keys.
func TestLogStyle(t *testing.T) {
	checked := 0
	for _, s := range sources(t) {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			var args []ast.Expr
			switch name := types.ExprString(call.Fun); {
			case plainLog.MatchString(name):
				args = call.Args
			case leveledLog.MatchString(name) && len(call.Args) > 2:
				args = call.Args[2:]
			}
			if len(args) > 0 {
				checked++
				checkLogLine(t, s.name+":"+strconv.Itoa(s.fset.Position(call.Pos()).Line), args[0], args[1:])
			}
			return true
		})
	}
	if checked == 0 {
		t.Fatal("no log calls found")
	}
}

func checkLogLine(t *testing.T, at string, message ast.Expr, attrs []ast.Expr) {
	t.Helper()
	if msg, ok := stringLiteral(message); ok && !electionLog[msg] && (!logMessage.MatchString(msg) || len(msg) > maxLogMessage) {
		t.Errorf("%s: %q is not a lowercase phrase of at most %d bytes", at, msg, maxLogMessage)
	}
	for i := 0; i < len(attrs); i++ {
		key, ok := stringLiteral(attrs[i])
		if !ok {
			continue // a slog.Attr
		}
		i++ // skips the value
		if preferred := preferredKeys[key]; preferred != "" {
			t.Errorf("%s: use %s instead of the key %q", at, preferred, key)
		} else if !logKey.MatchString(key) {
			t.Errorf("%s: the key %q is not snake_case", at, key)
		}
	}
}

// stringLiteral returns the value of a string literal, or of several that are joined with +.
func stringLiteral(e ast.Expr) (string, bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		s, err := strconv.Unquote(e.Value)
		return s, e.Kind == token.STRING && err == nil
	case *ast.BinaryExpr:
		x, okX := stringLiteral(e.X)
		y, okY := stringLiteral(e.Y)
		return x + y, okX && okY
	}
	return "", false
}
