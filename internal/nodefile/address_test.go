package nodefile_test

import "testing"

func TestTheAddressOfTheAPICanBeDialled(t *testing.T) {
	for api, want := range map[string]string{
		`listen: "0.0.0.0:9000"`:                       "n1.example.org:9000",
		`listen: "[::]:9000"`:                          "n1.example.org:9000",
		`listen: "127.0.0.1:9000"`:                     "127.0.0.1:9000",
		`listen: "0.0.0.0:9000", advertise: "api:443"`: "api:443",
	} {
		f := parse(t, "node: { name: n1, data: n1 }\ncluster: { advertise: n1.example.org:8202 }\napi: { tls: internal, "+api+" }")
		if got := f.APIAddress(); got != want {
			t.Errorf("%s: got %s, want %s", api, got, want)
		}
	}
}
