package xlsx

import (
	"errors"
	"fmt"
)

// The limits of a workbook. A few bytes of a packed file can stand for gigabytes, so its size is not enough.
const (
	maxBytes   = 512 << 20   // packed and unpacked
	maxColumns = 16384       // as in Excel
	maxCells   = 200_000_000 // in all sheets that are read, with the empty cells to the left of another
	maxMerges  = 2_000_000
	maxTexts   = 16_000_000 // shared strings; more texts and their cells do not fit into maxBytes
	maxText    = 1 << 20    // bytes of a row or a tag; Excel allows 32,767 characters in a cell
	maxDepth   = 64         // of XML elements

	maxAttributes    = 256
	maxSettings      = 1_000_000 // elements in a part other than the sheets and texts; Excel allows 65,490 styles
	maxSettingsBytes = 64 << 20
	maxFormat        = 1024    // bytes of a number format; Excel allows 255 characters
	maxFormats       = 1 << 20 // bytes of all
)

// ErrTooLarge is wrapped by the error of each limit.
var ErrTooLarge = errors.New("the workbook is too large")

var (
	errBytes    = tooLarge("%d MiB when unpacked", maxBytes>>20)
	errCells    = tooLarge("%d million cells", maxCells/1_000_000)
	errMerges   = tooLarge("%d million merged cells", maxMerges/1_000_000)
	errTexts    = tooLarge("%d million texts", maxTexts/1_000_000)
	errLongText = tooLarge("%d MiB in one text", maxText>>20)
	errDeep     = tooLarge("%d levels of XML", maxDepth)
	errSettings = fmt.Errorf("%w: it has too many styles, formats or names: save its sheet as CSV", ErrTooLarge)
)

func tooLarge(format string, limit int) error {
	return fmt.Errorf("%w: it has more than %s: save its sheet as CSV", ErrTooLarge, fmt.Sprintf(format, limit))
}
