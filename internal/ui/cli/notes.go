package cli

// EndsUndo is the note of each command that leads to a rotation of the data key.
const EndsUndo = "each rotation of the data key ends the undo of earlier changes: once the old key is retired, `backup revert` refuses the backups from before."
