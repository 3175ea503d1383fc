package redistest

import (
	"slices"
	"strconv"
	"strings"
)

// Numbers at which arithmetic overflows, conversions wrap and limits are met.
var (
	edgeIntegers = []string{
		"-9223372036854775808", "-9223372036854775807", "-4611686018427387904", "-4294967296", "-2147483649", "-2147483648", "-1", "0", "1",
		"2147483647", "2147483648", "4294967295", "4294967296", "70368744177663", "281474976710655", "9007199254740993", "9223372036854775",
		"1152921504606846976", "4611686018427387903", "4611686018427387904", "9223372036854775806", "9223372036854775807",
	}
	edgeFloats = []string{"1.7976931348623157e308", "-1.7976931348623157e308", "5e-324", "-0", "inf", "-inf", "1e4000", "180", "-180", "85.05112878", "-85.05112878", "90"}
	edgeParts  = []string{"0", "1", "9223372036854775807", "9223372036854775808", "18446744073709551614", "18446744073709551615"}
)

// AtEdges replaces a third of the numbers and ids of a command with the largest and
// smallest that there are.
func (m *Maker) AtEdges(args []string) []string {
	args = slices.Clone(args)
	for i := 1; i < len(args); i++ {
		if m.R.IntN(3) != 0 {
			continue
		}
		number := strings.TrimLeft(args[i], "(#")
		mark := args[i][:len(args[i])-len(number)]
		_, notNumber := strconv.ParseFloat(number, 64)
		ms, _, dashed := strings.Cut(number, "-")
		_, notID := strconv.ParseUint(ms, 10, 64)
		switch {
		case dashed && notID == nil && notNumber != nil:
			args[i] = mark + m.Pick(edgeParts...) + m.Pick("-"+m.Pick(edgeParts...), "-"+m.Pick(edgeParts...), "-*", "")
		case notNumber != nil:
		case m.R.IntN(4) == 0:
			args[i] = mark + m.Pick(edgeFloats...)
		default:
			args[i] = mark + m.Pick(edgeIntegers...)
		}
	}
	return args
}
