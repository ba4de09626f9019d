package subjects

import (
	"reflect"
	"testing"
)

func TestEveryRouteHasAService(t *testing.T) {
	for field, service := range reflect.ValueOf(new(Service).Routes()).Fields() {
		if service.IsNil() {
			t.Errorf("Routes does not set %s", field.Name)
		}
	}
}
