package raftstore

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"raftstore-split-vote", "the term and the candidate of a vote are written one after the other", "TestVoteSurvivesACrashBetweenAnyTwoWrites"},
	{"raftstore-no-crc", "damaged entries of the metadata log are believed", "TestDamagedFileIsRefused"},
	{"raftstore-delete-ascending", "the end of the metadata log is deleted from its beginning on", "TestDeleteRangeLeavesNoHole"},
	{"raftstore-no-deadline", "a write of the metadata log may take any time", "TestStallPoisonsAndSettles"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=20s") }
