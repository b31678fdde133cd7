/** A table whose columns are data. On a narrow screen, each row becomes a block of labelled values. */
import type { ComponentChildren, VNode } from "preact";

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** `name` and `wide` cells take a whole line on a narrow screen. `actions` have no visible title. */
  readonly kind?: "name" | "wide" | "number" | "actions";
  /** Makes the column sortable. */
  readonly sort?: string;
}

export interface Order {
  readonly by: string;
  readonly isDescending: boolean;
  readonly change: (by: string) => void;
}

interface Props<Row> {
  readonly columns: readonly (Column<Row> | false)[];
  readonly rows: readonly Row[];
  /** Rows keep their elements across refreshes, and with them the focus and any click in progress. */
  readonly id: (row: Row, index: number) => string | number;
  readonly empty: string;
  readonly order?: Order;
}

export function Table<Row>({ columns, rows, id, empty, order }: Props<Row>): VNode {
  if (rows.length === 0) return <p class="empty">{empty}</p>;
  const shown = columns.filter((column) => column !== false);
  return (
    <table class={order === undefined ? "" : "sortable"}>
      <thead>
        <tr>
          {shown.map((column) => (
            <Heading key={column.title} column={column} order={order} />
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, index) => (
          <tr key={id(row, index)}>
            {shown.map(({ title, cell, kind }) => (
              <td key={title} class={kind} data-label={title}>
                {cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Heading<Row>({
  column: { title, kind, sort },
  order,
}: {
  readonly column: Column<Row>;
  readonly order: Order | undefined;
}): VNode {
  if (sort === undefined || order === undefined) {
    return (
      <th scope="col" class={kind}>
        <span class={kind === "actions" ? "unseen" : ""}>{title}</span>
      </th>
    );
  }
  const direction = order.isDescending ? "descending" : "ascending";
  return (
    <th scope="col" class={kind} aria-sort={order.by === sort ? direction : "none"}>
      <button
        class="plain"
        onClick={() => {
          order.change(sort);
        }}
      >
        {title}
      </button>
    </th>
  );
}
