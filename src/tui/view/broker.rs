//! The detail view of a broker: its summary, log directories and configs.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::model::Model;
use super::super::rows;
use super::super::text::shorten;
use super::groups::selected;
use super::header::{controls, section};
use super::subject;
use super::table::{Cell, Column, Table};
use super::theme::Theme;
use logbus_findings::Subject;
use logbus_ops::load::BrokerLoad;
use logbus_ops::log_dirs::LogDirDescription;
use logbus_watch::details::{DetailsResponse, Setting};
use logbus_watch::format;
use logbus_watch::rows::{BrokerRow, Health};

const COLUMNS: &[Column] = &[Column::name("SETTING", 0, 20), Column::words("VALUE", 0, 10), Column::text("SET BY", 1)];

pub(super) fn draw(model: &Model, id: i32, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let broker = model.cluster.summary().brokers.iter().find(|broker| broker.id == id);
    let endpoint = broker.as_ref().map_or("gone", |broker| broker.endpoint.as_str());
    let response = model.details.as_ref().and_then(|details| details.response.as_ref());
    let mut lines: Vec<(String, Style)> = broker.iter().map(|broker| (summary(broker), Style::new())).collect();
    let load = model.cluster.broker_loads().and_then(|loads| loads.as_ref().ok()?.value().of(id));
    lines.extend(load.into_iter().flat_map(BrokerLoad::summary).map(|line| (line, Style::new())));
    match response {
        Some(Ok(DetailsResponse::Broker(Ok(dirs), _))) => lines.extend(dirs.iter().map(|dir| directory(dir, theme))),
        Some(Ok(DetailsResponse::Broker(Err(why), _)) | Err(why)) => {
            lines.push((format!("cannot describe log directories: {why}"), theme.health(Health::AtRisk)));
        }
        _ => lines.push(("loading log directories …".to_owned(), theme.dim())),
    }

    let settings = rows::settings(model);
    let area = subject::draw(model, &Subject::Broker(id), lines.len() + settings.len() + 3, theme, area, buf);
    let mut body = section(&format!("Brokers › {id}: {endpoint}"), "", theme, area, buf);
    let max_width = usize::from(body.width).saturating_sub(1);
    for (line, style) in lines.into_iter().take(usize::from(body.height.saturating_sub(3).max(body.height / 2))) {
        if max_width > 0 {
            buf.set_stringn(body.x + 1, body.y, shorten(&line, max_width), max_width, style);
        }
        body = Rect { y: body.y + 1, height: body.height - 1, ..body };
    }

    let title = format!("Non-default configs ({})", settings.len());
    let body = section(&title, &controls(model), theme, body, buf);
    let cells = |s: &Setting| -> Vec<Cell> {
        let value = s.value.clone().unwrap_or_else(|| "(secret)".to_owned());
        vec![s.name.clone().into(), value.into(), s.place.into()]
    };
    let empty = match response {
        None => "loading …".to_owned(),
        Some(Ok(DetailsResponse::Broker(_, Err(why))) | Err(why)) => format!("cannot describe configs: {why}"),
        Some(Ok(_)) => "none".to_owned(),
    };
    Table { columns: COLUMNS, rows: &settings, cells: &cells, selected: selected(model, &settings), empty: &empty }
        .draw(theme, body, buf)
}

fn summary(broker: &BrokerRow) -> String {
    let rack = broker.rack.as_deref().unwrap_or(format::EMPTY);
    let role = if broker.controller { ", active controller" } else { "" };
    let BrokerRow { leaders, out_of_sync, .. } = broker;
    let replicas = format::plural(broker.replicas, "replica", "replicas");
    format!("rack {rack}, leads {leaders} of {replicas}, {out_of_sync} out of sync{role}")
}

fn directory(dir: &LogDirDescription, theme: &Theme) -> (String, Style) {
    if !dir.error.is_ok() {
        return (format!("{}: offline ({})", dir.path, dir.error.name()), theme.health(Health::Broken));
    }
    let bytes = |n: i64| format::bytes(u64::try_from(n).unwrap_or(0));
    let logs = bytes(dir.replicas.iter().map(|replica| replica.size).sum());
    let fill = match (dir.used_percent(), dir.total_bytes) {
        (Some(used), Some(total)) => format!("{used:.0}% of {} used, ", bytes(total)),
        _ => String::new(),
    };
    let style =
        if logbus_ops::log_dirs::full_disk([dir]).is_some() { theme.health(Health::AtRisk) } else { Style::new() };
    (format!("{}: {fill}{logs} in {}", dir.path, format::plural(dir.replicas.len(), "replica", "replicas")), style)
}
