global:
  scrape_interval: 15s
scrape_configs:
  - job_name: all
    static_configs:
      - targets: ["gateway:8080", "10.61.0.2:9100", "10.61.0.1:2379", "10.61.0.2:2379", "10.61.0.2:22379"]
