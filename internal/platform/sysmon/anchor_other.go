//go:build !linux

package sysmon

import "time"

const supported = false

func sleepOnP() {}

func cpuTime() time.Duration { return 0 }
