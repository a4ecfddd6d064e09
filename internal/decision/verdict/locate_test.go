package verdict

import (
	"math"
	"testing"
)

func TestChancesThatCanBeCountedByHand(t *testing.T) {
	for name, c := range map[string]struct{ got, want float64 }{
		"at least three heads in four tosses":       {binomialTail(4, 3, 0.5), 5.0 / 16},
		"at least one six with two dice":            {binomialTail(2, 1, 1.0/6), 11.0 / 36},
		"Fisher's tea taster picks all four cups":   {hypergeometricTail(8, 4, 4, 4), 1.0 / 70},
		"she picks at least three of the four":      {hypergeometricTail(8, 4, 4, 3), 17.0 / 70},
		"three of ten lots include the only winner": {hypergeometricTail(10, 1, 3, 1), 0.3},
	} {
		if isClose := math.Abs(c.got-c.want) < 1e-9; !isClose {
			t.Errorf("%s: chance = %v, want %v", name, c.got, c.want)
		}
	}
}
