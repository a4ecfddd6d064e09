package roster

import "math/bits"

// Set is a set of regions or routes. Bit i stands for the one with index i in the roster.
type Set uint32

// Has reports whether the set has that index.
func (s Set) Has(i int) bool { return s>>i&1 == 1 }

// Len returns the number of members.
func (s Set) Len() int { return bits.OnesCount32(uint32(s)) }

// Members returns the indexes in ascending order.
func (s Set) Members() (indexes []int) {
	for rest := uint32(s); rest != 0; rest &= rest - 1 {
		indexes = append(indexes, bits.TrailingZeros32(rest))
	}
	return indexes
}
