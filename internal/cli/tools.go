package cli

import (
	"context"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cli/kafkatools"
)

// MainAs is Main for a program that was started from path. Under the name of one of Kafka's tools, it acts as that tool.
func (p *Program) MainAs(ctx context.Context, path string, args []string) int {
	tool := kafkatools.Command(&command.Globals{Env: &p.Env}, path)
	if tool == nil {
		return p.Main(ctx, args)
	}
	ctx, stop := p.untilSignal(ctx)
	defer stop()
	// Kafka's tools have one exit code for all failures, and Docker reserves 2 in health checks.
	_, code := p.Execute(ctx, tool, kafkatools.Normalize(tool, args))
	return min(code, command.ExitFailed)
}
