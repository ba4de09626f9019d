const { types } = require("./builtins.js");

/**
 * Returns the day of a Date, and any other value as it is. `new Date("1984-07-23")` is midnight in UTC, but
 * `new Date(1984, 6, 23)` and the dates of pg are local midnight. The day of any other time would be a guess.
 * @template T
 * @param {T | Date} value
 * @param {string} field
 */
function toDay(value, field) {
  if (!types.isDate(value)) return value;
  const day = new Date(value);
  if (+value % 86_400_000 !== 0) {
    if (day.setHours(0, 0, 0, 0) !== +value) throw new TypeError(`"${field}" takes a Date only at midnight`);
    day.setUTCFullYear(value.getFullYear(), value.getMonth(), value.getDate());
  }
  return day.toISOString().split("T")[0];
}

/**
 * Returns the fields with days in place of the Dates of these names.
 * @param {import("../index.js").NewFields} fields
 * @param {readonly string[]} names
 */
function formatDates(fields, names) {
  const days = names.filter((name) => types.isDate(fields?.[name])).map((name) => [name, toDay(fields[name], name)]);
  return days.length ? { ...fields, ...Object.fromEntries(days) } : fields;
}

/**
 * Replaces the days of these names by Dates at midnight in UTC. Other text, such as a masked value, stays.
 * @param {Iterable<Record<string, unknown>>} people
 * @param {readonly string[]} names
 */
function parseDates(people, names) {
  for (const fields of people) {
    for (const name of names) {
      const day = fields[name];
      if (typeof day === "string" && new Date(day).toJSON() === `${day}T00:00:00.000Z`) fields[name] = new Date(day);
    }
  }
}

module.exports = { formatDates, parseDates, toDay };
