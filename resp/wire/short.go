package wire

// Most commands are short and have come as a whole. They are taken in one pass, with
// one piece of memory for all of their arguments.

// shortCommand is how many bytes the arguments of such a command have at most.
const shortCommand = sharedRoom / 2

// shortLine is the longest line that number reads.
const shortLine = len("$999\r\n")

// parseShort gives the command at the start of b and how many bytes it has there. It
// gives nil for all that is not short, whole, well-formed and within the limits, and
// leaves it to Parse to say which.
func (p *Parser) parseShort(b []byte) (args [][]byte, n int) {
	count, n := number(b, 0, '*')
	if count <= 0 || count > min(shortList, p.Limits.Elements) || p.Limits.Inline < shortLine {
		return nil, 0
	}
	var found [shortList]struct{ from, to int }
	total := 0
	for i := range count {
		size, from := number(b, n, '$')
		n = from + size + 2
		if size < 0 || n > len(b) || b[n-2] != '\r' || b[n-1] != '\n' {
			return nil, 0
		}
		found[i].from, found[i].to = from, from+size
		total += size
	}
	if total == 0 || total > min(shortCommand, p.Limits.Bulk, p.Limits.Command) {
		return nil, 0
	}
	args = p.list(count)[:count]
	room := carve(&p.room, total, sharedRoom)[:total]
	for i := range args {
		size := copy(room, b[found[i].from:found[i].to])
		args[i], room = room[:size:size], room[size:]
	}
	return args, n
}

// number reads a line such as "$12\r\n" of up to three digits at b[at:], and says where
// the next one begins; -1: there is no such line.
func number(b []byte, at int, mark byte) (n, next int) {
	line := b[at:min(len(b), at+shortLine)]
	if len(line) < 4 || line[0] != mark {
		return -1, 0
	}
	i := 1
	for ; i < len(line)-2 && line[i]-'0' <= 9; i++ {
		n = n*10 + int(line[i]-'0')
	}
	if i == 1 || i > 2 && line[1] == '0' || line[i] != '\r' || line[i+1] != '\n' {
		return -1, 0
	}
	return n, at + i + 2
}
