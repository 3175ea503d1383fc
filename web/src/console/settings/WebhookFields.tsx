import { useEffect, useState } from "preact/hooks";
import { ApiError } from "../../shared/call";
import { Desk } from "../desk";
import { useWords } from "../words";
import { Line, Toggle, useEditing, usePlace } from "./fields";
import { useSpeech } from "./speech";

/** A secret as receivers' libraries want it (docs/webhooks.md). */
export function newSecret(): string {
  return "whsec_" + btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))));
}

/** Where events go, and which. */
export function WebhookFields() {
  const { t } = useWords();
  return (
    <>
      <Line name="url" label={t("webhook.url")} required maxLength={2048} />
      <Toggle name="allow_private" label={t("webhook.private")} />
      <Secret />
      <Events />
    </>
  );
}

/** The secret that deliveries are signed with. After a change the old one signs as well, until the receiver knows the new one. */
function Secret() {
  const { t } = useWords();
  const secret = usePlace<string>("secret");
  const previous = usePlace<string>("previous_secret");
  const { doc, set } = useEditing();
  const [shown, setShown] = useState(false);
  return (
    <div class="field">
      <label for="f-secret">{t("webhook.secret")}</label>
      <div class="secret">
        <input id="f-secret" name="secret" type={(shown ? "text" : "password") as "text"} autocomplete="off" readOnly value={secret.value} aria-describedby="f-secret-hint" />
        <button type="button" aria-pressed={shown} onClick={() => setShown(!shown)}>
          {t("webhook.show")}
        </button>
        {doc.rev && (
          <button type="button" onClick={() => set({ ...doc, secret: newSecret(), previous_secret: secret.value })}>
            {t("webhook.renew")}
          </button>
        )}
      </div>
      <p class="hint" id="f-secret-hint">
        {t("webhook.secret.hint")}
      </p>
      {previous.value && (
        <p>
          {t("webhook.previous")}{" "}
          <button type="button" class="link" onClick={() => previous.put(undefined)}>
            {t("webhook.forget")}
          </button>
        </p>
      )}
    </div>
  );
}

function Events() {
  const { t } = useWords();
  const { site } = useSpeech();
  const { value: chosen = [], put, error } = usePlace<string[]>("events");
  const all = chosen.includes("*");
  const tick = (event: string, on: boolean) => put(on ? [...chosen, event] : chosen.filter((e) => e !== event));
  return (
    <fieldset class="field">
      <legend>{t("webhook.events")}</legend>
      <label class="toggle">
        <input type="checkbox" name="events" checked={all} onChange={(e) => put(e.currentTarget.checked ? ["*"] : [])} />
        {t("webhook.all")}
      </label>
      {!all && (
        <div class="ticks">
          {site.vocabulary.events.map((event) => (
            <label key={event} class="toggle">
              <input type="checkbox" checked={chosen.includes(event)} onChange={(e) => tick(event, e.currentTarget.checked)} />
              {event}
            </label>
          ))}
        </div>
      )}
      {error && <p class="wrong">{error}</p>}
    </fieldset>
  );
}

interface State {
  pending: number;
  since?: number;
  dead: { event: { seq: number; type: string }; reason: string; died_at: number }[];
}

/** How far a webhook has got, and what it never got. */
export function Deliveries({ desk, id, enabled }: { desk: Desk; id: string; enabled: boolean }) {
  const { t, clock, error } = useWords();
  const [state, setState] = useState<State | ApiError | null>(null);
  const load = () => desk.call<State>("GET", `/v1/webhooks/${id}/deliveries`).then(setState, setState);
  useEffect(() => void load(), [id]);
  return (
    <section class="try">
      <div class="row">
        <h3>{t("webhook.deliveries")}</h3>
        <button type="button" onClick={() => void load()}>
          {t("webhook.reload")}
        </button>
      </div>
      {state instanceof ApiError && <p class="wrong">{error(state)}</p>}
      {state && !(state instanceof ApiError) && (
        <>
          {!enabled && <p>{t("webhook.off")}</p>}
          {state.since ? <p>{t("webhook.pending", { n: state.pending, since: clock.full(state.since) })}</p> : enabled && <p>{t("webhook.done")}</p>}
          {state.dead.length > 0 && <h4>{t("webhook.dead")}</h4>}
          <ul>
            {state.dead.map((d) => (
              <li key={d.event.seq}>
                <time>{clock.full(d.died_at)}</time> {d.event.type} <span class="soft">– {d.reason}</span>
              </li>
            ))}
          </ul>
        </>
      )}
    </section>
  );
}
