package schema

import "slices"

// hashParts is the number of parts into which repeatedHashes divides hashes, by their top byte.
const hashParts = 256

// bytesPerHash is the memory of a hash in a slice that has grown by append.
const bytesPerHash = 10

// repeatedHashes returns each hash that scan adds more than once. If the hashes need more bytes than spare returns, it
// keeps only some parts of them, and calls scan again for the others. spare may be nil.
func repeatedHashes(spare func() int, scan func(add func(hash uint64)) error) ([]uint64, error) {
	var repeated []uint64
	for first := 0; first < hashParts; {
		parts := make([][]uint64, hashParts-first) // parts[i] has the hashes with the top byte first+i
		count := 0
		err := scan(func(hash uint64) {
			i := int(hash>>56) - first
			if i < 0 || i >= len(parts) {
				return
			}
			parts[i] = append(parts[i], hash)
			count++
			if last := len(parts) - 1; last > 0 && spare != nil && count*bytesPerHash > spare() {
				count -= len(parts[last])
				parts = slices.Delete(parts, last, last+1)
			}
		})
		if err != nil {
			return nil, err
		}
		for _, part := range parts {
			repeated = appendRepeated(repeated, part)
		}
		first += len(parts)
	}
	return repeated, nil
}

// appendRepeated sorts hashes, and appends each that occurs more than once to list.
func appendRepeated(list, hashes []uint64) []uint64 {
	slices.Sort(hashes)
	for i := 1; i < len(hashes); i++ {
		isSecond := hashes[i] == hashes[i-1] && (i == 1 || hashes[i] != hashes[i-2])
		if isSecond {
			list = append(list, hashes[i])
		}
	}
	return list
}
