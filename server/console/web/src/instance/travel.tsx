// A slider through the life of an instance, also by the keys ← → Home End.

import { useLayoutEffect } from "preact/hooks";

import { locale, text } from "../text";
import { type Moment, placeOf } from "./moments";

const NAMES_MAX = 3;

const FORMAT: Intl.DateTimeFormatOptions = {
  hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3, hourCycle: "h23",
};

/** The time of a day, to the millisecond. */
export const clock = (at: number | string) => new Date(at).toLocaleTimeString(locale(), FORMAT);

function told({ began, ended, stopped }: Moment, names: (id: string) => string): string {
  const list = (ids: string[]) => {
    const known = [...new Set(ids)];
    return known.slice(0, NAMES_MAX).map(names).join(", ") + (known.length > NAMES_MAX ? " …" : "");
  };
  const { travel } = text;
  // What only was passed is told where nothing else happened.
  const left = ended.filter((id) => !began.includes(id));
  const reached = began.filter((id) => !ended.includes(id));
  const isPassed = stopped.length + left.length + reached.length === 0;
  return [
    stopped.length > 0 && travel.stopped(list(stopped)),
    left.length > 0 && travel.ended(list(left)),
    reached.length > 0 && travel.began(list(reached)),
    isPassed && ended.length > 0 && travel.ended(list(ended)),
  ].filter(Boolean).join(" · ");
}

/** `at` is the moment that is shown, epoch ms; undefined while the page follows the instance. */
export function Travel(props: {
  all: Moment[];
  at?: number;
  names: (id: string) => string;
  onMove: (at?: number) => void;
}) {
  const { all, at, names, onMove } = props;
  const last = all.length - 1;
  const place = at === undefined ? last : placeOf(all, at);
  const move = (to: number) => onMove(to >= last ? undefined : all[Math.max(to, 0)]?.at);
  useLayoutEffect(() => {
    const pressed = (event: KeyboardEvent) => {
      const target = event.target as HTMLElement;
      const isMeant = !event.altKey && !event.ctrlKey && !event.metaKey && !document.querySelector("dialog[open]");
      if (!isMeant || target.matches("input, textarea, select, [tabindex='0']")) return;
      const steps: Record<string, number> = { ArrowLeft: place - 1, ArrowRight: place + 1, Home: 0, End: last };
      const to = steps[event.key];
      if (to === undefined) return;
      event.preventDefault();
      move(to);
    };
    addEventListener("keydown", pressed);
    return () => removeEventListener("keydown", pressed);
  }, [place, last]);
  const moment = all[place];
  if (!moment || last < 1) return null;
  return (
    <div class={at === undefined ? "travel" : "travel is-past"}>
      <button type="button" disabled={place === 0} aria-label={text.travel.back} onClick={() => move(place - 1)}>
        ←
      </button>
      <input
        type="range"
        min={0}
        max={last}
        value={place}
        aria-label={text.travel.label}
        aria-valuetext={`${clock(moment.at)} ${told(moment, names)}`}
        onInput={(event) => move(event.currentTarget.valueAsNumber)}
      />
      <button type="button" disabled={place === last} aria-label={text.travel.on} onClick={() => move(place + 1)}>
        →
      </button>
      <span class="moment">
        <time class="key">{clock(moment.at)}</time> {told(moment, names)}
      </span>
      {at !== undefined && (
        <button type="button" class="quiet" onClick={() => onMove()}>
          {text.travel.now}
        </button>
      )}
    </div>
  );
}
