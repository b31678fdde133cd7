/** Divides a list into pages. The URL holds the number of the current one. */
import type { VNode } from "preact";
import { count } from "../model/format.ts";
import { changeParams, type Route } from "../route.ts";

export const PAGE_SIZE = 25;

/** Returns the rows of the current page, and the buttons that select another. */
export function paged<Row>(
  all: readonly Row[],
  params: Route["params"],
): { rows: Row[]; pager: VNode | null } {
  const pages = Math.max(1, Math.ceil(all.length / PAGE_SIZE));
  const page = Math.min(pages, Math.max(1, Math.floor(Number(params["page"])) || 1));
  return {
    rows: all.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE),
    pager: all.length === 0 ? null : <Pager page={page} pages={pages} total={all.length} />,
  };
}

function Pager({
  page,
  pages,
  total,
}: {
  readonly page: number;
  readonly pages: number;
  readonly total: number;
}): VNode {
  const button = (text: string, target: number): VNode => (
    <button
      disabled={target < 1 || target > pages}
      onClick={() => {
        changeParams({ page: target }, "replace");
      }}
    >
      {text}
    </button>
  );
  return (
    <nav class="pager" aria-label="Pages">
      <span class="muted">
        {(page - 1) * PAGE_SIZE + 1}–{Math.min(total, page * PAGE_SIZE)} of {count(total)}
      </span>
      {pages > 1 && (
        <div class="buttons">
          {button("Previous page", page - 1)}
          {button("Next page", page + 1)}
        </div>
      )}
    </nav>
  );
}
