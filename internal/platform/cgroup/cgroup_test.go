package cgroup

import (
	"errors"
	"testing"
)

func TestMemory(t *testing.T) {
	for _, c := range []struct {
		name  string
		files map[string]string
		want  int64
	}{
		{"another system", nil, 0},
		{"no limit", map[string]string{ownGroups: "0::/\n", "/sys/fs/cgroup/memory.max": "max\n"}, 0},
		{"a container", map[string]string{ownGroups: "0::/\n", "/sys/fs/cgroup/memory.max": "536870912\n"}, 512 << 20},
		{"a container that is shown the host's path", map[string]string{ownGroups: "0::/../x\n", "/sys/fs/cgroup/memory.max": "1000\n"}, 1000},
		{"a unit within a smaller slice", map[string]string{
			ownGroups:                           "0::/a.slice/b.service\n",
			"/sys/fs/cgroup/a.slice/memory.max": "2000\n",
			"/sys/fs/cgroup/a.slice/b.service/memory.max": "3000\n",
		}, 2000},
		{"memory.high", map[string]string{
			ownGroups:                             "0::/b.service\n",
			"/sys/fs/cgroup/b.service/memory.max": "3000\n", "/sys/fs/cgroup/b.service/memory.high": "2500\n",
		}, 2500},
		{"a group within a container that is shown the host's path", map[string]string{
			ownGroups: "0::/docker/1/workers\n",
			mounts: "24 23 0:29 / / rw - ext4 /dev/vda rw\n" +
				"32 24 0:30 /docker/1 /sys/fs/cgroup rw,nosuid shared:3 - cgroup2 cgroup2 rw\n",
			"/sys/fs/cgroup/memory.max":         "3000\n",
			"/sys/fs/cgroup/workers/memory.max": "2000\n",
		}, 2000},
		{"a group beside the mounted one", map[string]string{
			ownGroups:                   "0::/docker/12\n",
			mounts:                      "32 24 0:30 /docker/1 /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
			"/sys/fs/cgroup/memory.max": "3000\n",
		}, 3000},
		{"version 1, mounted elsewhere", map[string]string{
			ownGroups: "5:cpu:/x\n4:memory:/x\n0::/x\n",
			mounts: "33 32 0:30 / /cgroup/cpu rw - cgroup cgroup rw,cpu\n" +
				"34 32 0:31 / /cgroup/memory rw - cgroup cgroup rw,memory\n35 32 0:32 / /cgroup/unified rw - cgroup2 cgroup2 rw\n",
			"/cgroup/memory/x/memory.limit_in_bytes": "2000\n",
			"/cgroup/memory/memory.limit_in_bytes":   "9223372036854771712\n",
		}, 2000},
		{"version 1", map[string]string{
			ownGroups: "12:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n1:name=systemd:/docker/1\n",
			"/sys/fs/cgroup/memory/memory.limit_in_bytes": "4000\n",
		}, 4000},
		{"version 1, none", map[string]string{
			ownGroups: "4:memory:/\n", "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 0},
		{"nonsense", map[string]string{ownGroups: "x\n\n::\n0::\n", "/sys/fs/cgroup/memory.max": "-5"}, 0},
	} {
		got := Memory(func(name string) ([]byte, error) {
			if text, ok := c.files[name]; ok {
				return []byte(text), nil
			}
			return nil, errors.New("no such file")
		})
		if got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestCPU(t *testing.T) {
	for _, c := range []struct {
		name  string
		files map[string]string
		want  float64
	}{
		{"another system", nil, 0},
		{"no quota", map[string]string{ownGroups: "0::/\n", "/sys/fs/cgroup/cpu.max": "max 100000\n"}, 0},
		{"a unit within a smaller slice", map[string]string{
			ownGroups:                                  "0::/a.slice/b.service\n",
			"/sys/fs/cgroup/a.slice/cpu.max":           "50000 100000\n",
			"/sys/fs/cgroup/a.slice/b.service/cpu.max": "200000 100000\n",
		}, 0.5},
		{"version 1", map[string]string{
			ownGroups:                                "2:cpu,cpuacct:/a\n",
			"/sys/fs/cgroup/cpu/cpu.cfs_quota_us":    "-1\n",
			"/sys/fs/cgroup/cpu/cpu.cfs_period_us":   "100000\n",
			"/sys/fs/cgroup/cpu/a/cpu.cfs_quota_us":  "75000\n",
			"/sys/fs/cgroup/cpu/a/cpu.cfs_period_us": "50000\n",
		}, 1.5},
	} {
		got := CPU(func(name string) ([]byte, error) {
			if text, ok := c.files[name]; ok {
				return []byte(text), nil
			}
			return nil, errors.New("no such file")
		})
		if got != c.want {
			t.Errorf("%s: %v cores, want %v", c.name, got, c.want)
		}
	}
}
