package operator

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"cloakroom/internal/sysapi"
)

func TestNodeHasTheFieldsThatClientsRead(t *testing.T) {
	fields := func(v any) (list []string) {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(v)) {
			if !f.Anonymous {
				list = append(list, fmt.Sprintln(f.Name, f.Type, f.Tag))
			}
		}
		return list
	}
	if got, want := fields(Node{}), fields(sysapi.Node{}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
