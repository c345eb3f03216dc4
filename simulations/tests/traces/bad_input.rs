//! Traces that are too large, out of order, in other units, or damaged.

use std::fs;

use crate::files::{FRAGMENTS, Folder, STUDY, TASKS, cluster, task};

#[test]
fn a_large_trace_is_refused_with_its_size_but_a_part_of_it_is_read() {
    let folder = Folder::new();
    let tasks: Vec<_> = (0..260_000).map(|id| task(id, id, 999_999, 1, 1)).collect();
    folder.write("tasks", TASKS, &tasks);
    let plan = format!("{STUDY}workload.fragments = false");
    let parts = ["260000 tasks are selected", "workload.sample = \"86.5"];
    folder.refuses(&plan, "duration = \"9 d\"", &parts);
    folder.refuses(&plan, "duration = \"2 d\"", &["needs 172800 plans"]);
    let sampled = "duration = \"9 d\"\nworkload.sample = \"1 %\"";
    let workload = folder.read(&plan, sampled).unwrap().workload.unwrap();
    assert!((2_400..2_800).contains(&workload.tasks().unwrap().tasks.len()));
}

#[test]
fn rows_may_have_any_order_and_gaps() {
    let tasks = [
        task(1, 0, 9, 6, 1),
        task(2, 1, 9, 6, 1),
        task(3, 90, 9, 6, 1),
    ];
    let backwards = Folder::with(&[tasks[2], tasks[1], tasks[0]]);
    assert_eq!(backwards.run(STUDY, "").of("pending_s_mean"), 0.0);
    let in_gap = "workload.from = \"20 s\"\nduration = \"60 s\"";
    backwards.refuses(STUDY, in_gap, &["no task is selected", "workload.from"]);
}

#[test]
fn an_invalid_row_is_named_or_else_skipped_and_counted() {
    for (column, value, said) in [
        (2, -5.0, "duration is -5"),
        (2, f64::NAN, "duration is empty"),
        (0, 1.0, "the same id"),
    ] {
        let folder = Folder::with(&[task(1, 0, 9, 1, 1)]);
        let mut tasks = [task(1, 0, 9, 1, 1), task(2, 0, 9, 1, 1)];
        tasks[1][column] = value;
        folder.write("tasks", TASKS, &tasks);
        folder.refuses(STUDY, "", &["tasks.parquet: row 2", said, "skip_bad_rows"]);
        let measured = folder.run(STUDY, "workload.skip_bad_rows = true");
        measured.has(
            0.0,
            &[("trace_rows_skipped", 1.0), ("tasks_submitted", 1.0)],
        );
    }
}

#[test]
fn a_task_that_takes_no_time_is_counted_as_skipped() {
    let folder = Folder::with(&[task(1, 0, 9, 1, 1), task(2, 3, 0, 1, 1)]);
    folder.run(STUDY, "").has(
        0.0,
        &[("trace_rows_skipped", 1.0), ("tasks_submitted", 1.0)],
    );
}

#[test]
fn other_units_are_refused_until_the_plan_names_them() {
    let tasks = [task(1, 0, 20, 6, 8), task(2, 7, 20, 6, 8)];
    let expected = Folder::with(&tasks).run(STUDY, "");
    let expected =
        ["machines_in_use", "memory_reserved_share"].map(|name| (name, expected.of(name)));
    for (columns, factor, key, unit) in [
        (1..3, 1e-3, "workload.time_unit", "1 s"),
        (1..3, 1e3, "workload.time_unit", "1 us"),
        (5..6, 1e3, "workload.memory_unit", "1 B"),
        (5..6, 1e-6, "workload.memory_unit", "1 GB"),
    ] {
        let mut scaled = tasks;
        for row in &mut scaled {
            row[columns.clone()]
                .iter_mut()
                .for_each(|cell| *cell = (*cell * factor).round());
        }
        let folder = Folder::with(&scaled);
        folder.refuses(STUDY, "", &[key]);
        folder
            .run(STUDY, &format!("{key} = {unit:?}"))
            .has(1e-6, &expected);
    }
}

#[test]
fn durations_may_have_another_unit_than_dates() {
    let tasks = [task(1, 0, 20, 6, 8), task(2, 7, 20, 6, 8)];
    let expected = Folder::with(&tasks).run(STUDY, "").of("machines_in_use");
    let expected = [("machines_in_use", expected)];
    let scaled = |column: usize, factor: f64| {
        tasks.map(|mut row| {
            row[column] = (row[column] * factor).round();
            row
        })
    };
    let in_seconds = Folder::with(&scaled(1, 1e-3));
    in_seconds.refuses(STUDY, "", &["workload.duration_unit"]);
    let units = "workload.time_unit = \"1 s\"\nworkload.duration_unit = \"1 ms\"";
    in_seconds.run(STUDY, units).has(1e-6, &expected);

    let of_pandas = Folder::with(&tasks);
    let metadata = r#"{"columns": [{"name": "duration", "numpy_type": "timedelta64[ns]"}]}"#;
    of_pandas.write_with("tasks", TASKS, &scaled(2, 1e6), Some(metadata));
    of_pandas.run(STUDY, "").has(1e-6, &expected);
}

#[test]
fn a_missing_date_does_not_hide_the_other_tasks() {
    let mut tasks = [
        task(1, 0, 20, 1, 1),
        task(2, 7, 20, 1, 1),
        task(3, 9, 20, 1, 1),
    ];
    tasks[1][1] = 0.0;
    let folder = Folder::with(&tasks);
    folder.refuses(STUDY, "", &["row 2: submission_time is 0"]);
    let skipped = folder.run(STUDY, "workload.skip_bad_rows = true");
    skipped.has(
        0.0,
        &[("tasks_submitted", 2.0), ("trace_rows_skipped", 1.0)],
    );
}

#[test]
fn fragments_must_match_their_tasks() {
    let folder = Folder::with(&[task(1, 0, 20, 1, 1)]);
    for (fragment, said) in [
        ([1.0, 20.0, 1e3], "their tasks 20.0 s"),
        ([1.0, 20e3, 1e9], "times the tasks' cpu_capacity"),
        ([2.0, 20e3, 1e3], "no fragment has the id"),
        ([1.0, -1.0, 1e3], "row 1: duration is -1"),
    ] {
        folder.write("fragments", FRAGMENTS, &[fragment]);
        folder.refuses(STUDY, "", &["fragments.parquet", said]);
    }
}

#[test]
fn ids_may_be_texts_and_time_stamps_may_have_their_own_unit() {
    let folder = Folder::new();
    let with_texts = |columns: &str| columns.replace("int32 id", "binary id (STRING)");
    let columns = with_texts(TASKS).replace("_time;", "_time (TIMESTAMP(NANOS,true));");
    let mut tasks = [task(1, 0, 20, 1, 1), task(2, 90, 20, 1, 1)];
    tasks.iter_mut().for_each(|row| row[1] *= 1e6);
    folder.write("tasks", &columns, &tasks);
    folder.write("fragments", &with_texts(FRAGMENTS), &[[2.0, 20e3, 5.0]]);
    let expected = [("machines_in_use", 0.3), ("usage_unknown_share", 0.5)];
    folder.run(STUDY, "").has(1e-6, &expected);
}

#[test]
fn a_damaged_file_never_causes_a_panic() {
    let folder = Folder::with(&[task(1, 0, 20, 1, 1), task(2, 3, 20, 2, 1)]);
    let path = folder.path("tasks.parquet");
    let whole = fs::read(&path).unwrap();
    for place in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[place] ^= 1 << (place % 8);
        fs::write(&path, damaged).unwrap();
        if let Ok(plan) = folder.read(STUDY, "") {
            shoal_sim::experiment::run(&plan, 0).unwrap();
        }
    }
    fs::write(&path, &whole[..whole.len() / 2]).unwrap();
    folder.refuses(STUDY, "", &["tasks.parquet: is not a usable Parquet file"]);
    folder.write("tasks", FRAGMENTS, &[[1.0; 3]]);
    folder.refuses(
        STUDY,
        "",
        &["no column submission_time", "has id, duration"],
    );
    Folder::new().refuses(STUDY, "", &["tasks.parquet: can't be read"]);
}

#[test]
fn settings_without_an_effect_are_refused() {
    let folder = Folder::new();
    for (settings, said) in [
        ("placement.algorithm = \"ring\"", "fit chooses the rule"),
        ("duration = \"0 s\"", "needs a duration"),
        ("workload.speed = 0", "speed must be"),
        ("workload.machines = []", "at least one size"),
        ("workload.machine_type = 1", "only for the format azure"),
        ("workload.memory_unit = \"1 kb\"", "not a unit of memory"),
        ("failures.path = \"x\"", "either losses or [failures]"),
        ("failures.system = \"pl05\"", "both system and model"),
    ] {
        folder.refuses(STUDY, settings, &[said]);
    }
    folder.refuses(
        &cluster(),
        "services = [{ name = \"trace-1\" }]",
        &["rename"],
    );
}
