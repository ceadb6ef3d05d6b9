// Numbers and dates as one language writes them.

export interface Words {
  number: (value: number) => string;
  /** A number with its noun. */
  count: (value: number, one: string, many: string) => string;
}

/** `locale` has the region too, where the browser tells it: dates differ between countries with one language. */
export function wordsOf(locale: string): Words {
  const format = new Intl.NumberFormat(locale);
  const number = (value: number) => format.format(value);
  return { number, count: (value, one, many) => `${number(value)} ${value === 1 ? one : many}` };
}
