# Images that the test builds, so that it need not pull any.
services:
  job: {build: {args: {BASE: "sema-test/busybox"}}}
  prometheus: {image: sema-test/prometheus}
  grafana: {image: sema-test/busybox, init: true, command: [-c, sleep 600]} # a placeholder
