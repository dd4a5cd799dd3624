package tier

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
)

func TestAnotherImportIsReportedImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for err, want := range map[error]bool{errors.New("timeout"): false, fmt.Errorf("%w; advice", errOtherImport): true} {
			var f failure
			if logged, problem := f.record(err), f.problem(); logged != want || (problem != nil) != want {
				t.Errorf("%v: logged is %v, and the problem is %v", err, logged, problem)
			}
		}
	})
}
