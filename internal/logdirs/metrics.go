package logdirs

import "github.com/prometheus/client_golang/prometheus"

// collector has the metrics of each data directory.
type collector struct {
	m                          *Manager
	offline, free, total, logs *prometheus.Desc
}

func newCollector(m *Manager) *collector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("chronik_data_dir_"+name, help, []string{"path"}, nil)
	}
	return &collector{
		m:       m,
		offline: desc("offline", "1 if the data directory has failed or is missing; otherwise 0."),
		free:    desc("free_bytes", "Free space of the file system that holds the data directory."),
		total:   desc("total_bytes", "Size of the file system that holds the data directory."),
		logs:    desc("logs", "Logs in the data directory."),
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.offline, c.free, c.total, c.logs} {
		descs <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(metrics chan<- prometheus.Metric) {
	for _, s := range c.m.Describe() {
		gauge := func(d *prometheus.Desc, value float64) {
			metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, s.Path)
		}
		if s.Logs == nil {
			gauge(c.offline, 1)
			continue
		}
		total, free, _ := s.Logs.Usage() // zeros after an error
		gauge(c.offline, 0)
		gauge(c.free, float64(free))
		gauge(c.total, float64(total))
		gauge(c.logs, float64(len(s.Logs.Logs())))
	}
}
