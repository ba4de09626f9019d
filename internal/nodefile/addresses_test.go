package nodefile

import "testing"

func TestAddressListNeedsUniqueNodeNamesWithDialableAddresses(t *testing.T) {
	var got map[string]string
	if err := addresses(&got).set("n1=a:1, n2=[::1]:2"); err != nil || got["n1"] != "a:1" || got["n2"] != "[::1]:2" {
		t.Errorf("got %v, %v", got, err)
	}
	for _, text := range []string{"a:1", "n1=a", "n1=:1", "n1=0.0.0.0:1", "n1=a:0", "n1=a:1 n1=b:1"} {
		if addresses(&got).set(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
