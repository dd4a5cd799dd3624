global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: chronik
    static_configs:
      - targets: ["chronik-1:9644", "chronik-2:9644", "chronik-3:9644"]
        labels: {cluster: compose}
