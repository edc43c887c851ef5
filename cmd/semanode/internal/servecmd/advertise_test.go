package servecmd

import (
	"context"
	"strings"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

// A node advertises an address that its certificate covers, or warns with the fix.
func TestAdvertiseChoosesAddressInCertificate(t *testing.T) {
	ca := pkitest.New(t)
	for _, tc := range []struct{ hosts, addr, flag, want, advertised string }{
		{"10.0.0.1", "10.0.0.1:7362", "", "", ""},
		{"2001:db8::1", "[2001:DB8::1]:7362", "", "", ""},
		{"fe80::1", "[fe80::1%eth0]:7362", "", "", ""},
		{"n1.example.com", "10.0.0.9:7362", "N1.example.com.:7362", "", "N1.example.com.:7362"},
		{"*.example.com", "10.0.0.9:7362", "n1.example.com:7362", "", "n1.example.com:7362"},
		{"n1.example.com", ":7362", "", "", ""},
		{"n1.example.com", "0.0.0.0:7362", "", "", ""},
		{"n1.example.com", "n1.example.com:7362", "", "", "n1.example.com:7362"}, // rather than 10.0.0.1
		{"n1.example.com 10.0.0.1", "n1.example.com:7362", "", "", "n1.example.com:7362"},
		{"10.0.0.1", "n1.example.com:7362", "", "", ""}, // 10.0.0.1
		{"10.0.0.2", "n1.example.com:7362", "", "not valid for the advertised address n1.example.com:7362", ""},
		{"n1.example.com", "10.0.0.1:7362", "", "set --grpc-advertise n1.example.com:7362, or reissue it with \"semanode cert node n1 --host 10.0.0.1 --host n1.example.com --force\"", ""},
		{"*.example.com", "10.0.0.1:7362", "", "with \"semanode cert node n1 --host 10.0.0.1 --host '*.example.com' --force\"", ""},
		{"10.0.0.2", "10.0.0.1:7362", "n1.example.com:7362", "not valid for the advertised address n1.example.com:7362", "n1.example.com:7362"},
	} {
		pair := ca.Cert(func(r *pki.Request) { r.Hosts = append(strings.Fields(tc.hosts), "node.sema", "localhost") })
		cfg := cluster.Config{ID: "n1", GRPCAddr: tc.addr, GRPCAdvertise: tc.flag}
		got := advertise(t.Context(), &cfg, pair.Leaf, func(context.Context, string) ([]string, error) { return []string{"10.0.0.1"}, nil })
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) || cfg.GRPCAdvertise != tc.advertised {
			t.Errorf("%+v: got warning %q and advertised address %q", tc, got, cfg.GRPCAdvertise)
		}
	}
}
