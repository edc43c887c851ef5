# Images that the test makes, in place of those that would have to be pulled.
services:
  job: {build: {args: {BASE: "sema-test/busybox"}}}
  prometheus: {image: sema-test/prometheus}
  grafana: {image: sema-test/busybox, init: true, command: [-c, sleep 600]} # only takes its place
