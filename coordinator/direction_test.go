package coordinator

import (
	"reflect"
	"slices"
	"testing"
)

// The package's comment lists the parts in this order. A part that held one above it could take that one's locks while
// it has its own, and a reader could not tell which may call which.
func TestNoPartHoldsOneAboveIt(t *testing.T) {
	parts := []reflect.Type{
		reflect.TypeFor[*Coordinator](), reflect.TypeFor[*sweeper](), reflect.TypeFor[*notifier](),
		reflect.TypeFor[*remarks](), reflect.TypeFor[*decider](), reflect.TypeFor[*Config](),
	}
	for i, part := range parts {
		for _, field := range reflect.VisibleFields(part.Elem()) {
			if slices.Contains(parts[:i], field.Type) {
				t.Errorf("%v holds %v", part, field.Type)
			}
		}
	}
}
