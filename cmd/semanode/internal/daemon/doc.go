// Package daemon has what the long-running commands share: logging, the ports for metrics and profiles,
// certificate reloading, systemd notification, and the limits on memory and open files.
package daemon
